package storage

// The integrity check distinguishes a torn write from damage. A torn write was never acknowledged, and the
// node must start, or one power cut would stop the whole cluster. Damage loses acknowledged entries, and the
// node must not start, or it could grant a permit twice or elect a leader that lacks them.
//
// A batch is what one write appends to a segment (walformat.go). After a power cut, any subset of the pages of the
// last batch may be on disk, mixed with remains of earlier failed writes. So a valid entry after a broken one does
// not prove damage.
//
// A complete later batch does, because raft-wal starts a write only after it has fsynced the previous one. The rule
// is: a broken batch is damage if a complete batch with higher indexes follows it. Entries that Raft has deleted
// cannot trigger this rule by mistake, because raft-wal closes their segment and continues in a new one.
//
// If the damage extends to the end of the log, no complete batch follows it. The lower bound (lowerbound.go) detects
// that case. It is saved only once per lowerBoundInterval, so it misses damage that affects only newer entries.

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

const scanBufferBytes = 64 << 10

// logScan describes the intact part of the log.
type logScan struct {
	state types.PersistentState // raft-wal's list of segments
	first uint64                // index of the first entry, or 0 if the log is empty
	last  uint64                // index of the last entry, or 0 if the log is empty
	term  uint64                // highest term of any entry
	tail  segmentScan           // the last segment
}

// segmentScan describes the complete batches at the start of a segment.
type segmentScan struct {
	end        int64  // offset after the last batch
	next       uint64 // index after the last entry
	term       uint64 // highest term of any entry
	indexStart int64  // offset of the index that seals the segment, or 0
	tornBytes  int    // remains of an incomplete write; only zeros follow end+tornBytes
}

// sealed reports whether the last batch has closed the segment for writes.
func (s segmentScan) sealed() bool { return s.indexStart > 0 }

// scanLog verifies every segment. It writes nothing.
func scanLog(dir string, state types.PersistentState, salt []byte) (logScan, error) {
	if err := checkUnlisted(dir, state.NextSegmentID); err != nil {
		return logScan{}, err
	}

	scan := logScan{state: state}
	for _, info := range state.Segments {
		name := segment.FileName(info)
		s, err := scanSegment(filepath.Join(dir, name), info, salt)
		if err != nil {
			return logScan{}, fmt.Errorf("log segment %s: %w", name, err)
		}
		scan.term = max(scan.term, s.term)
		scan.tail = s
	}

	hasEntries := len(state.Segments) > 0 && scan.tail.next > state.Segments[0].MinIndex
	if hasEntries {
		scan.first = state.Segments[0].MinIndex
		scan.last = scan.tail.next - 1
	}
	return scan, nil
}

// checkUnlisted returns an error if a segment file has data, but is newer than raft-wal's list of segments. That
// happens if the list's latest bbolt meta page is corrupt: bbolt then silently falls back to the previous
// transaction. raft-wal would delete the unlisted segment along with its entries.
func checkUnlisted(dir string, nextID uint64) error {
	baseIndexes, err := segment.NewFiler(dir, walfs.New()).List()
	if err != nil {
		return err
	}
	for id, base := range baseIndexes {
		if id < nextID {
			continue
		}
		info := types.SegmentInfo{ID: id, BaseIndex: base}
		name := segment.FileName(info)
		s, err := scanSegment(filepath.Join(dir, name), info, nil)
		if err != nil {
			return fmt.Errorf("log segment %s: %w", name, err)
		}
		if s.end > 0 {
			return fmt.Errorf("log segment %s: missing from the segment list", name)
		}
	}
	return nil
}

// checkAgainst verifies that the log is consistent with the snapshot and the stable store.
func (s logScan) checkAgainst(snapshot raft.SnapshotMeta, term, bound uint64) error {
	last := max(s.last, snapshot.Index)
	if last < bound {
		return fmt.Errorf("log and snapshots end at entry %d, but the node had applied entry %d", last, bound)
	}
	if s.first > snapshot.Index+1 {
		return fmt.Errorf("the log starts at entry %d, and no intact snapshot covers the entries before it", s.first)
	}

	// Raft saves a term before it stores an entry of that term.
	lastTerm := max(s.term, snapshot.Term)
	if term < lastTerm {
		return fmt.Errorf("%s has term %d, but the log has term %d, so votes are lost", stableFile, term, lastTerm)
	}
	return nil
}

// scanSegment verifies one segment. It accepts a torn write at the end, and returns an error for damage.
func scanSegment(path string, info types.SegmentInfo, salt []byte) (segmentScan, error) {
	f, err := os.Open(path)
	if err != nil {
		return segmentScan{}, err
	}
	defer f.Close() //nolint:errcheck // read-only

	stat, err := f.Stat()
	if err != nil {
		return segmentScan{}, err
	}

	size := dataEnd(f, stat.Size())
	s, err := scanBatches(io.NewSectionReader(f, 0, size), info.BaseIndex)
	if err != nil || s.sealed() {
		return s, err
	}

	// Only its size shows that the last segment is complete. For the others, the list has the last entry.
	if want := allocatedSize(info.SizeLimit); !isClosed(info) && stat.Size() < want {
		return s, fmt.Errorf("truncated to %d of %d bytes", stat.Size(), want)
	}

	rest, err := readUntilZeros(f, s.end, size)
	if err != nil {
		return s, err
	}
	s.tornBytes = len(rest)

	// The scan has stopped before entry s.next. That is the normal end of the log or a torn write, unless the entry
	// was once fsynced. Each of these proves that it was: the segment list has the entry or an index for the segment,
	// compaction has moved the start of the log up to the entry or past it, or a later batch is complete.
	listed := info.MaxIndex >= s.next || info.IndexStart > 0
	compactedPastScan := info.MinIndex > info.BaseIndex && info.MinIndex >= s.next
	if listed || compactedPastScan || hasBatchAfter(rest, s.next, salt) {
		return s, fmt.Errorf("corrupt at offset %d (entry %d)", s.end, s.next)
	}
	return s, nil
}

// scanBatches reads a segment up to its seal or its first broken batch.
func scanBatches(f io.Reader, baseIndex uint64) (segmentScan, error) {
	r := bufio.NewReaderSize(f, scanBufferBytes)
	s := segmentScan{next: baseIndex}
	for !s.sealed() {
		b, err := readBatch(r, s.end == 0)
		if errors.Is(err, errBrokenBatch) {
			break
		}
		if err != nil {
			return s, err
		}
		if b.entries > 0 && b.firstIndex != s.next {
			break // intact, but left over from an earlier write that failed
		}

		if b.indexStart > 0 {
			s.indexStart = s.end + b.indexStart
		}
		s.end += b.size
		s.next += b.entries
		s.term = max(s.term, b.lastTerm)
	}
	return s, nil
}

// readUntilZeros reads f from start to size, but omits trailing blocks of zeros.
func readUntilZeros(f io.ReaderAt, start, size int64) ([]byte, error) {
	block := make([]byte, scanBufferBytes)
	zeros := make([]byte, scanBufferBytes)
	end := start
	for offset := start; offset < size; offset += scanBufferBytes {
		n, err := f.ReadAt(block[:min(scanBufferBytes, size-offset)], offset)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(block[:n], zeros[:n]) {
			end = offset + int64(n)
		}
	}
	data := make([]byte, end-start)
	_, err := f.ReadAt(data, start)
	return data, err
}

// hasBatchAfter reports whether data contains a complete batch whose entries come after index.
func hasBatchAfter(data []byte, index uint64, salt []byte) bool {
	// Frames are aligned to the length of their header.
	for offset := 0; offset+frameHeaderLen <= len(data); offset += frameHeaderLen {
		candidate := data[offset:]
		if !startsBatch(candidate, salt) {
			continue
		}
		b, err := readBatch(bufio.NewReader(bytes.NewReader(candidate)), false)
		if err == nil && b.firstIndex > index {
			return true
		}
	}
	return false
}
