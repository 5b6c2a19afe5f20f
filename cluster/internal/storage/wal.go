package storage

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/semserver/semserver/internal/atomicfile"
)

const walDir = "wal"

// wal is raft-wal with a marker, the salt, in the first entry of each batch. The integrity check searches the bytes
// after a broken batch for the start of another one, and those bytes include names that clients have chosen. The salt
// is random and never leaves the node, so a client cannot craft a name that looks like a batch.
type wal struct {
	*raftwal.WAL
	salt []byte

	// writeMu keeps StoreLogs from starting a rotation while DeleteRange runs; see walfixes.go.
	writeMu sync.Mutex

	// Reused by StoreLogs.
	first raft.Log
	batch []*raft.Log
}

// openWAL repairs and opens a log that has passed the integrity check.
func openWAL(list *segmentList, scan logScan, salt []byte, logger hclog.Logger) (*wal, error) {
	// This must precede repairTail, which changes the segments of scan.state in place. After that, scan.state is no
	// longer the list that is on disk.
	list.committed(scan.state)
	if err := list.repairTail(scan); err != nil {
		return nil, err
	}
	filer := segmentFiler{Filer: segment.NewFiler(list.files.dir, list.files), dir: list.files.dir}
	w, err := raftwal.Open(list.files.dir,
		raftwal.WithSegmentSize(int(list.files.segmentBytes)),
		raftwal.WithSegmentFiler(filer),
		raftwal.WithMetaStore(list),
		raftwal.WithLogger(logger))
	if err != nil {
		return nil, err
	}
	return &wal{WAL: w, salt: salt}, nil
}

// StoreLog implements raft.LogStore.
func (w *wal) StoreLog(entry *raft.Log) error { return w.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (w *wal) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}

	w.writeMu.Lock()
	defer w.writeMu.Unlock()

	// Salt a copy, because Raft replicates the original at the same time.
	w.first = *entries[0]
	w.first.Extensions = slices.Concat(w.first.Extensions, w.salt)

	w.batch = append(w.batch[:0], &w.first)
	w.batch = append(w.batch, entries[1:]...)
	defer clear(w.batch)
	return w.WAL.StoreLogs(w.batch)
}

// GetLog implements raft.LogStore.
func (w *wal) GetLog(index uint64, entry *raft.Log) error {
	err := w.WAL.GetLog(index, entry)
	entry.Extensions = bytes.TrimSuffix(entry.Extensions, w.salt)
	return err
}

// segmentList is raft-wal's metadata store. It creates a segment's file before it lists the segment, so a listed
// segment without a file is always damage. raft-wal itself lists the segment first. In that order, a lost file could
// not be told from a crash between the two steps.
type segmentList struct {
	metadb.BoltMetaDB
	files *segmentFS
	check *fileCheck

	oldestEnd atomic.Uint64 // last entry of the first segment, or 0 unless that is closed
}

// CommitState implements types.MetaStore.
func (l *segmentList) CommitState(state types.PersistentState) error {
	tail := state.Segments[len(state.Segments)-1]
	if err := l.files.ensure(segment.FileName(tail)); err != nil {
		return err
	}
	if err := l.BoltMetaDB.CommitState(state); err != nil {
		return err
	}
	l.check.expect(state.Segments) // first, because committed shortens files
	l.committed(state)
	return nil
}

// committed gives back the unused space of all segments but the last, and updates oldestEnd. The state must be durable,
// because the integrity check takes a short last segment for damage.
func (l *segmentList) committed(state types.PersistentState) {
	if len(state.Segments) == 0 {
		return
	}
	l.oldestEnd.Store(state.Segments[0].MaxIndex)

	// raft-wal closes a segment whenever Raft replaces the end of the log, so each deposed leader leaves one behind
	// that may be almost empty.
	for _, info := range state.Segments {
		if isClosed(info) {
			_ = l.files.trim(info) // a failure costs only space, and the next call tries again
		}
	}
}

// isClosed reports whether a segment has a successor in the list.
func isClosed(info types.SegmentInfo) bool { return !info.SealTime.IsZero() }

// repairTail ensures that the log ends in a writable segment with only zeros after its last batch.
// raft-wal's own recovery verifies at most one checksum, so it can accept a torn batch that is followed
// by the remains of an older one. It also never finishes an interrupted rotation.
func (l *segmentList) repairTail(scan logScan) error {
	state := scan.state
	if len(state.Segments) == 0 {
		return l.addSegment(state, 1)
	}

	tail := &state.Segments[len(state.Segments)-1]
	if err := l.eraseTornWrite(*tail, scan.tail); err != nil {
		return err
	}
	if !scan.tail.sealed() {
		l.check.expect(state.Segments)
		return nil
	}

	// The file is sealed but has no successor in the list, so finish the rotation.
	tail.SealTime = time.Now()
	tail.MaxIndex = scan.tail.next - 1
	tail.IndexStart = uint64(scan.tail.indexStart)
	return l.addSegment(state, scan.tail.next)
}

// eraseTornWrite overwrites what follows the last complete batch of a segment with zeros. If the volume is nearly full,
// it also gives back the space that is allocated there.
func (l *segmentList) eraseTornWrite(info types.SegmentInfo, scan segmentScan) error {
	f, err := openSegment(l.files.dir, segment.FileName(info))
	if err != nil {
		return err
	}
	if l.files.nearlyFull() {
		deallocate(f.File, scan.end, f.size)
	}
	if _, err := f.File.WriteAt(make([]byte, scan.tornBytes), scan.end); err != nil {
		return errors.Join(err, f.Close())
	}
	// Fsync even if nothing was torn: a killed process may have left its last batch in the page cache.
	return atomicfile.SyncAndClose(f)
}

// addSegment appends an empty segment that starts at baseIndex to state, and commits the result.
func (l *segmentList) addSegment(state types.PersistentState, baseIndex uint64) error {
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID:         state.NextSegmentID,
		BaseIndex:  baseIndex,
		MinIndex:   baseIndex,
		Codec:      raftwal.CodecBinaryV1,
		SizeLimit:  l.files.segmentBytes,
		CreateTime: time.Now(),
	})
	state.NextSegmentID++
	return l.CommitState(state)
}
