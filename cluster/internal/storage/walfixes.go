package storage

// This file works around three defects of raft-wal 0.4.0. Version 0.4.1 fixes them (pull requests 32 and 33).
// RELEASING.md has the steps of the upgrade.
//
//   - A failed write leaves its entries in the segment's writer, which then rejects or misplaces all later ones.
//   - Deleting the end of the log closes a segment without its index, so its entries cannot be read after a restart.
//   - A deletion does not wait for a rotation, which can then seal the wrong segment.

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// DeleteRange implements raft.LogStore.
func (w *wal) DeleteRange(from, to uint64) error {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()

	last, err := w.LastIndex()
	if err != nil {
		return err
	}
	if last > 0 {
		// Only StoreLogs waits for a rotation. It then rejects this entry, which does not continue the log.
		_ = w.WAL.StoreLogs([]*raft.Log{{Index: last}})
	}
	return w.WAL.DeleteRange(from, to)
}

// segmentFiler opens the segments for raft-wal.
type segmentFiler struct {
	*segment.Filer
	dir string
}

// Create implements types.SegmentFiler. The file already exists, and is empty; see segmentList.
func (f segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.RecoverTail(info)
}

// RecoverTail implements types.SegmentFiler.
func (f segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	file, err := openSegment(f.dir, segment.FileName(info))
	if err != nil {
		return nil, err
	}
	tail, err := newTailSegment(info, file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return tail, nil
}

// Open implements types.SegmentFiler. A segment without an index is read like the last one, by a scan.
func (f segmentFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	return f.Filer.Open(info)
}

// tailSegment is the segment that receives writes. After a failed write, it replaces raft-wal's writer by a new one.
// Reads may run concurrently with Append.
type tailSegment struct {
	info   types.SegmentInfo
	file   *fsyncTracker
	writer atomic.Value // the current types.SegmentWriter; all of them share file
	failed bool         // the current writer must not append again
}

func newTailSegment(info types.SegmentInfo, file types.WritableFile) (*tailSegment, error) {
	t := &tailSegment{info: info, file: &fsyncTracker{WritableFile: file}}
	return t, t.newWriter()
}

// newWriter starts a writer that continues after the last fsynced batch.
func (t *tailSegment) newWriter() error {
	if err := t.file.hideUnsynced(); err != nil {
		return err
	}
	writer, err := segment.NewFiler("", singleFile{file: t.file}).RecoverTail(t.info)
	if err != nil {
		return err
	}
	t.writer.Store(writer)
	return nil
}

func (t *tailSegment) current() types.SegmentWriter { return t.writer.Load().(types.SegmentWriter) }

// Append implements types.SegmentWriter.
func (t *tailSegment) Append(entries []types.LogEntry) error {
	if t.failed {
		if err := t.newWriter(); err != nil {
			return fmt.Errorf("undo a failed write: %w", err)
		}
	}
	err := t.current().Append(entries)
	t.failed = err != nil
	return err
}

// Sealed implements types.SegmentWriter.
func (t *tailSegment) Sealed() (sealed bool, indexStart uint64, err error) {
	return t.current().Sealed()
}

// LastIndex implements types.SegmentWriter.
func (t *tailSegment) LastIndex() uint64 { return t.current().LastIndex() }

// GetLog implements types.SegmentReader.
func (t *tailSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	return t.current().GetLog(index)
}

// Close implements types.SegmentReader.
func (t *tailSegment) Close() error { return t.file.Close() }

// fsyncTracker remembers where the batch starts that has been written to a segment, but not fsynced.
type fsyncTracker struct {
	types.WritableFile
	unsynced bool
	start    int64 // valid while unsynced is set
}

// WriteAt implements io.WriterAt. raft-wal writes a whole batch in one call.
func (f *fsyncTracker) WriteAt(p []byte, at int64) (int, error) {
	f.unsynced = true
	f.start = at
	return f.WritableFile.WriteAt(p, at)
}

// Sync implements types.WritableFile.
func (f *fsyncTracker) Sync() error {
	if err := f.WritableFile.Sync(); err != nil {
		return err
	}
	f.unsynced = false
	return nil
}

// hideUnsynced erases the start of the unsynced batch, if there is one. That batch may be complete in the page cache,
// and a scan would take it for a part of the log.
func (f *fsyncTracker) hideUnsynced() error {
	if !f.unsynced {
		return nil
	}
	// The first batch of a segment starts with the file header.
	_, err := f.WritableFile.WriteAt(make([]byte, fileHeaderLen+frameHeaderLen), f.start)
	return err
}

// singleFile is a file system that can only return one open file.
type singleFile struct {
	types.VFS
	file types.WritableFile
}

// OpenWriter implements types.VFS.
func (s singleFile) OpenWriter(_, _ string) (types.WritableFile, error) { return s.file, nil }
