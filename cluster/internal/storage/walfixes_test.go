package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft-wal/types"
)

// faultyFile fails its writes or its fsyncs on request.
type faultyFile struct {
	*os.File
	writeErr error
	syncErr  error
}

func (f *faultyFile) WriteAt(p []byte, at int64) (int, error) {
	if f.writeErr != nil {
		n, _ := f.File.WriteAt(p[:len(p)/2], at)
		return n, f.writeErr
	}
	return f.File.WriteAt(p, at)
}

func (f *faultyFile) Sync() error { return f.syncErr }

// rawEntries returns consecutive entries. Each starts with its index, as the integrity check expects.
func rawEntries(first uint64, texts ...string) []types.LogEntry {
	var result []types.LogEntry
	for i, text := range texts {
		index := first + uint64(i)
		result = append(result, types.LogEntry{Index: index, Data: append([]byte{byte(index)}, text...)})
	}
	return result
}

func TestOtherEntriesReplaceFailedWrite(t *testing.T) {
	t.Parallel()
	for _, fault := range []faultyFile{{writeErr: syscall.EIO}, {syncErr: syscall.EIO}} {
		for _, index := range []uint64{1, 2} { // the first batch also has the file header
			t.Run(fmt.Sprintf("write %v, fsync %v, entry %d", fault.writeErr, fault.syncErr, index), func(t *testing.T) {
				osFile, err := os.Create(filepath.Join(t.TempDir(), "segment"))
				must(t, err)
				file := &faultyFile{File: osFile}
				tail, err := newTailSegment(types.SegmentInfo{BaseIndex: 1, MinIndex: 1, SizeLimit: 1 << 20}, file)
				must(t, err)
				defer func() { must(t, tail.Close()) }()
				if index == 2 {
					must(t, tail.Append(rawEntries(1, "before")))
				}

				file.writeErr = fault.writeErr
				file.syncErr = fault.syncErr
				for range 2 {
					err := tail.Append(rawEntries(index, "this is lost", "and this"))
					if !errors.Is(err, syscall.EIO) || tail.LastIndex() != index-1 {
						t.Fatalf("got %v and the last index %d, want EIO and %d", err, tail.LastIndex(), index-1)
					}
				}

				*file = faultyFile{File: osFile}
				must(t, tail.Append(rawEntries(index, "after")))
				stored, err := tail.GetLog(index)
				must(t, err)
				if string(stored.Bs[1:]) != "after" {
					t.Errorf("read %q, want %q", stored.Bs[1:], "after")
				}

				_, err = osFile.Seek(0, 0)
				must(t, err)
				scan, err := scanBatches(osFile, 1)
				must(t, err)
				if scan.next != index+1 {
					t.Errorf("the file ends before entry %d, want %d", scan.next, index+1)
				}
			})
		}
	}
}

// Each write fills a segment, so each deletion races with a rotation.
func TestTruncationDuringRotation(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	log := s.files[len(s.files)-1].(*wal) // the layers above would give the rotation time to finish
	const rounds = 10
	for i := range uint64(rounds) {
		must(t, log.StoreLogs(entries(2, i+1, i+250)), log.DeleteRange(i+2, i+250))
	}
	must(t, log.StoreLogs(entries(2, rounds+1, rounds+1)))
	wantLog(t, open(t, crashCopy(t, s)), entries(2, 1, rounds+1))
}
