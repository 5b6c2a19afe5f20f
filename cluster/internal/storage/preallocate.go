package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

const (
	defaultSegmentBytes = 64 << 20
	spareFile           = "spare"
)

// allocatedSize is the file size of a segment until it is closed. It includes space for the write that crosses the size
// limit and for the index that seals the segment.
func allocatedSize(limit uint32) int64 { return int64(limit + limit/8) }

// segmentFS is raft-wal's file system. It keeps one preallocated spare segment, like etcd's file pipeline.
//
// raft-wal must never run into a full disk: once it fails to seal a segment or to create the next one, it rejects all
// writes, even after space has been freed. So logStore calls reserve before each write, and rejects the write itself
// if the spare cannot be allocated.
type segmentFS struct {
	walfs.FS
	dir          string
	segmentBytes uint32

	mu        sync.Mutex
	haveSpare bool // this process has allocated and fsynced the spare
}

// reserve ensures that the spare exists. One is enough, because a write never fills a whole segment.
func (f *segmentFS) reserve() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reserveLocked()
}

func (f *segmentFS) reserveLocked() error {
	if f.haveSpare {
		return nil
	}
	path := filepath.Join(f.dir, spareFile)
	// A spare from an earlier process may be only partly allocated.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := f.Create(f.dir, spareFile, uint64(allocatedSize(f.segmentBytes)))
	if err != nil {
		_ = os.Remove(path) // frees a partial allocation, if there is one
		return err
	}
	if err := syncAndClose(file); err != nil {
		return err
	}
	f.haveSpare = true
	return nil
}

// ensure durably turns the spare into the named segment, unless that segment exists.
func (f *segmentFS) ensure(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	path := filepath.Join(f.dir, name)
	_, err := os.Lstat(path)
	if err == nil {
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := f.reserveLocked(); err != nil {
		return err
	}
	f.haveSpare = false
	if err := os.Rename(filepath.Join(f.dir, spareFile), path); err != nil {
		return err
	}
	return syncDir(f.dir)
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
