package storage

// The integrity check tells a torn write from damage. A torn write was never acknowledged, and the node
// must start, or one power cut would stop the whole cluster. Damage loses acknowledged entries, and the
// node must not start, or it could grant a permit twice or elect a leader that lacks them.
//
// After a power cut, any subset of the pages of the last write may be on disk, mixed with remains of
// earlier failed writes. So valid entries after a broken one prove nothing. But raft-wal starts a write
// only after it has flushed the previous one, which gives the rule: a complete batch with higher indexes
// after a broken batch is damage. Deleted entries cannot trigger the rule, because raft-wal seals their
// segment and continues in a new one.
//
// Damage that extends to the end of the log leaves no such batch. The lower bound reveals it, unless it
// affects only entries of the last lowerBoundInterval.

import (
	"bufio"
	"bytes"
	"cmp"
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
	state       types.PersistentState
	first, last uint64 // both 0 if the log is empty
	term        uint64 // highest term of any entry
	tail        segmentScan
}

// segmentScan describes the complete batches at the start of a segment.
type segmentScan struct {
	end        int64  // offset after the last batch
	next       uint64 // index after the last entry
	term       uint64
	indexStart int64 // 0 unless the last batch seals the segment
	tornBytes  int   // only zeros follow end+tornBytes
}

// scanLog verifies every segment. It writes nothing.
func scanLog(dir string, state types.PersistentState, salt []byte) (scan logScan, err error) {
	scan.state = state
	for _, info := range state.Segments {
		name := segment.FileName(info)
		if scan.tail, err = scanSegment(filepath.Join(dir, name), info, salt); err != nil {
			return scan, fmt.Errorf("log segment %s: %w", name, err)
		}
		scan.term = max(scan.term, scan.tail.term)
	}
	if len(state.Segments) > 0 && scan.tail.next > state.Segments[0].MinIndex {
		scan.first, scan.last = state.Segments[0].MinIndex, scan.tail.next-1
	}
	return scan, checkUnlisted(dir, state.NextSegmentID)
}

// checkUnlisted verifies that segments newer than the segment list are empty, since raft-wal would delete
// them. bbolt silently reverts the list by one transaction if its latest meta page is corrupt.
func checkUnlisted(dir string, nextID uint64) error {
	baseIndexes, err := segment.NewFiler(dir, walfs.New()).List()
	for id, base := range baseIndexes {
		if id < nextID {
			continue
		}
		info := types.SegmentInfo{ID: id, BaseIndex: base}
		s, err := scanSegment(filepath.Join(dir, segment.FileName(info)), info, nil)
		if err != nil || s.end > 0 {
			return fmt.Errorf("log segment %s: %w", segment.FileName(info), cmp.Or(err, errors.New("missing from the segment list")))
		}
	}
	return err
}

// checkAgainst verifies that the log is consistent with the snapshot and the stable store.
func (s logScan) checkAgainst(snapshot raft.SnapshotMeta, term, bound uint64) error {
	switch last, lastTerm := max(s.last, snapshot.Index), max(s.term, snapshot.Term); {
	case last < bound:
		return fmt.Errorf("log and snapshots end at entry %d, but the node had applied entry %d", last, bound)
	case s.first > snapshot.Index+1:
		return fmt.Errorf("the log starts at entry %d, and no intact snapshot covers the entries before it", s.first)
	case term < lastTerm:
		return fmt.Errorf("%s has term %d, but the log has term %d, so votes are lost", stableFile, term, lastTerm)
	}
	return nil
}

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
	if want := allocatedSize(info.SizeLimit); stat.Size() < want {
		return segmentScan{}, fmt.Errorf("truncated to %d of %d bytes", stat.Size(), want)
	}
	size := dataEnd(f, stat.Size())
	s, err := scanBatches(io.NewSectionReader(f, 0, size), info.BaseIndex)
	if err != nil || s.indexStart > 0 {
		return s, err
	}
	rest, err := readUntilZeros(f, s.end, size)
	if err != nil {
		return s, err
	}
	s.tornBytes = len(rest)
	// The segment list, too, can prove that the broken batch was once flushed.
	sealed, compacted := !info.SealTime.IsZero(), info.MinIndex > info.BaseIndex
	if sealed || compacted && s.next <= info.MinIndex || hasBatchAfter(rest, s.next, salt) {
		return s, fmt.Errorf("corrupt at offset %d (entry %d)", s.end, s.next)
	}
	return s, nil
}

// scanBatches reads a segment up to its seal or its first broken batch.
func scanBatches(f io.Reader, baseIndex uint64) (segmentScan, error) {
	s := segmentScan{next: baseIndex}
	for r := bufio.NewReaderSize(f, scanBufferBytes); s.indexStart == 0; {
		b, err := readBatch(r, s.end == 0)
		if err != nil && !errors.Is(err, errBrokenBatch) {
			return s, err
		}
		if err != nil || b.entries > 0 && b.firstIndex != s.next {
			break
		}
		if b.indexStart > 0 {
			s.indexStart = s.end + b.indexStart
		}
		s.end, s.next, s.term = s.end+b.size, s.next+b.entries, max(s.term, b.lastTerm)
	}
	return s, nil
}

// readUntilZeros reads f from start to size, but omits trailing blocks of zeros.
func readUntilZeros(f io.ReaderAt, start, size int64) ([]byte, error) {
	block, zeros := make([]byte, scanBufferBytes), make([]byte, scanBufferBytes)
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
	for ; len(data) >= frameHeaderLen; data = data[frameHeaderLen:] {
		if !startsBatch(data, salt) {
			continue
		}
		if b, err := readBatch(bufio.NewReader(bytes.NewReader(data)), false); err == nil && b.firstIndex > index {
			return true
		}
	}
	return false
}
