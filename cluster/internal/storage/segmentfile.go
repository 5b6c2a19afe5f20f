package storage

import (
	"os"
	"path/filepath"
)

const (
	// zeroAheadBytes is how much of a segment is filled with zeros at a time.
	zeroAheadBytes = 256 << 10
	// largeWrite is the size from which zeroing costs more than it saves.
	largeWrite = 16 << 10
)

// segmentFile is the segment that receives writes. It writes zeros ahead of the log, like PostgreSQL's wal_init_zero.
//
// The first write to a preallocated block changes file system metadata, which makes the next fsync slower. Zeroing
// many blocks at once pays that cost once for many entries. With fdatasync on ext4, a small fsync then takes 0.12
// instead of 0.20 ms without a journal, and less than half the time with one.
type segmentFile struct {
	*os.File
	zeros  []byte // zeroAheadBytes of them
	size   int64  // allocated bytes
	zeroed int64  // end of the range that this process has zeroed
}

func openSegment(dir, name string) (*segmentFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, err
	}
	return &segmentFile{File: f, zeros: make([]byte, zeroAheadBytes), size: info.Size()}, nil
}

// WriteAt implements io.WriterAt. It may erase data after the written range.
func (f *segmentFile) WriteAt(p []byte, at int64) (int, error) {
	end := at + int64(len(p))
	if end > f.zeroed && len(p) < largeWrite {
		f.zeroAfter(end)
	}
	return f.File.WriteAt(p, at)
}

// zeroAfter writes up to zeroAheadBytes of zeros from an offset on. It does not grow the file.
func (f *segmentFile) zeroAfter(offset int64) {
	f.zeroed = min(offset+zeroAheadBytes, f.size)
	if offset < f.zeroed {
		// Zeroing is only an optimization, so its failure does not matter.
		_, _ = f.File.WriteAt(f.zeros[:f.zeroed-offset], offset)
	}
}

// Sync implements types.WritableFile.
func (f *segmentFile) Sync() error { return fdatasync(f.File) }
