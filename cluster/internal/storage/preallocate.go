package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/semserver/semserver/internal/atomicfile"
)

const (
	defaultSegmentBytes = 64 << 20
	spareFile           = "spare"
	// minFreeBytes is the space that the log leaves for the term, the list of segments and a small snapshot.
	minFreeBytes = 4 << 20
	// minInitialBytes is the free space that a new data directory requires. The log shrinks only by whole segments, so
	// it needs room for a full one and for the entries that a snapshot leaves in the next.
	minInitialBytes = 100 << 20
)

// allocatedSize is the file size of a segment until it is closed. It includes space for the write that crosses the size
// limit and for the index that seals the segment.
func allocatedSize(limit uint32) int64 { return int64(limit + limit/8) }

// segmentFS is raft-wal's file system. It keeps one preallocated spare segment, like etcd's file pipeline, so that the
// log can go on when something else fills the volume.
//
// The log must not depend on the spare, because it cannot shrink without writing: a node that has restarted needs a new
// entry before it can take a snapshot, and deleting the whole log starts a new segment. So on a volume with little
// space, segments are sparse files, which take only what is written to them.
type segmentFS struct {
	walfs.FS
	dir          string
	segmentBytes uint32
	keepFree     int64 // without a spare, writes are rejected unless more bytes than this are free

	mu        sync.Mutex
	haveSpare bool // this process has allocated the spare
}

// nearlyFull reports whether the volume has no room for another segment.
func (f *segmentFS) nearlyFull() bool { return freeSpace(f.dir) < allocatedSize(f.segmentBytes) }

// reserve returns an error unless there is space for the next write.
func (f *segmentFS) reserve() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.allocateSpare(); err != nil {
		return err
	}

	// One spare is enough, because a write never fills a whole segment.
	if !f.haveSpare && freeSpace(f.dir) <= f.keepFree {
		return fmt.Errorf("%s: %w", f.dir, syscall.ENOSPC)
	}
	return nil
}

// allocateSpare creates the spare, if that leaves as much space again for snapshots. The caller holds mu.
func (f *segmentFS) allocateSpare() error {
	size := allocatedSize(f.segmentBytes)
	if f.haveSpare || freeSpace(f.dir) < 2*size {
		return nil
	}

	file, err := f.Create(f.dir, spareFile, uint64(size))
	if err != nil {
		_ = f.removeSpare() // frees a partial allocation, if there is one
		return err
	}
	f.haveSpare = true
	return file.Close()
}

// removeSpare deletes a spare that may be only partly allocated, if there is one.
func (f *segmentFS) removeSpare() error {
	err := os.Remove(filepath.Join(f.dir, spareFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ensure durably turns the spare into the named segment, unless that segment exists.
func (f *segmentFS) ensure(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	path := filepath.Join(f.dir, name)
	_, err := os.Lstat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err // nil if the segment exists
	}

	// If the spare cannot be allocated, or somebody has deleted it, a sparse file takes its place.
	_ = f.allocateSpare()
	spare, err := os.OpenFile(filepath.Join(f.dir, spareFile), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := spare.Truncate(allocatedSize(f.segmentBytes)); err != nil {
		return errors.Join(err, spare.Close())
	}
	if err := atomicfile.SyncAndClose(spare); err != nil {
		return err
	}

	if err := os.Rename(spare.Name(), path); err != nil {
		return err
	}
	f.haveSpare = false
	return atomicfile.SyncDir(f.dir)
}

// trim shortens the file of a closed segment to its batches, unless that has been done.
func (f *segmentFS) trim(info types.SegmentInfo) error {
	path := filepath.Join(f.dir, segment.FileName(info))
	stat, err := os.Stat(path)
	if err != nil {
		return err
	}
	if stat.Size() != allocatedSize(info.SizeLimit) {
		return nil
	}

	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // read-only

	end, err := closedSegmentEnd(file, info)
	if err != nil {
		return err
	}
	return os.Truncate(path, end)
}

// closedSegmentEnd returns the offset after the last batch of a closed segment.
func closedSegmentEnd(file *os.File, info types.SegmentInfo) (int64, error) {
	if info.IndexStart == 0 { // see walfixes.go
		scan, err := scanBatches(file, info.BaseIndex)
		if err != nil {
			return 0, err
		}
		if scan.next <= info.MaxIndex {
			return 0, errBrokenBatch
		}
		return scan.end, nil
	}

	// Only a commit frame follows the index frame.
	start := int64(info.IndexStart) - frameHeaderLen
	header := make([]byte, frameHeaderLen)
	if _, err := file.ReadAt(header, start); err != nil {
		return 0, err
	}
	return start + frameLen(header) + frameHeaderLen, nil
}
