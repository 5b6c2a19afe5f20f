package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/semserver/semserver/internal/wakeup"
)

// fileCheck verifies that the next start would find the files that this process uses. Writes to an open file succeed
// even after the file was deleted or moved, so no write reveals that.
//
// The check runs periodically. Running it before each write would guarantee no more, because a deletion also loses the
// writes that precede it.
type fileCheck struct {
	dir string // as configured, so that links and a relative path resolve as they would at the next start

	// needed is replaced as a whole, and is nil until the log is open.
	// Invariant: a file leaves it before this process deletes or shortens that file.
	needed atomic.Pointer[[]neededFile]
	// snapshot is the ID of the latest snapshot, or nil.
	snapshot atomic.Pointer[string]
}

// neededFile is a file without which the node would not start with its data.
type neededFile struct {
	name string // relative to the data directory
	// opened is set for a file that this process keeps open for writing. A copy cannot stand in for such a file. Being
	// open also keeps its inode number stable, on file systems that make those numbers up.
	opened fs.FileInfo
}

// expect sets the files for a list of segments. The last segment must have been opened for writing, because that can
// change its inode on an overlay file system. Calls must not overlap.
func (c *fileCheck) expect(segments []types.SegmentInfo) {
	needed := []neededFile{
		c.openedFile(stableFile),
		c.openedFile(filepath.Join(walDir, metadb.FileName)),
		{name: identityFile},
	}
	for _, info := range segments {
		name := filepath.Join(walDir, segment.FileName(info))
		if isClosed(info) {
			needed = append(needed, neededFile{name: name})
		} else {
			needed = append(needed, c.openedFile(name))
		}
	}
	c.needed.Store(&needed)
}

// openedFile describes a file as it was when it was first expected.
func (c *fileCheck) openedFile(name string) neededFile {
	if known := c.needed.Load(); known != nil {
		i := slices.IndexFunc(*known, func(f neededFile) bool { return f.name == name })
		if i >= 0 {
			return (*known)[i]
		}
	}
	info, err := os.Stat(filepath.Join(c.dir, name))
	if err != nil {
		return neededFile{name: name} // check reports it if it is missing
	}
	return neededFile{name: name, opened: info}
}

// check returns an error if a needed file is lost.
func (c *fileCheck) check() error {
	for {
		needed := c.needed.Load()
		if needed == nil {
			return nil
		}
		err := c.checkFiles(*needed)

		// If the list has changed meanwhile, the log itself may have deleted the file.
		if err == nil || c.needed.Load() == needed {
			return err
		}
	}
}

func (c *fileCheck) checkFiles(files []neededFile) error {
	for _, f := range files {
		info, err := os.Stat(filepath.Join(c.dir, f.name))
		switch {
		case isMissing(err):
			return fmt.Errorf("the data directory or its file %s was deleted or moved", f.name)
		case err != nil:
			// Other errors, such as a missing permission, do not show that data is lost.
		case f.opened == nil:
			// It only has to exist.
		case !os.SameFile(info, f.opened):
			return fmt.Errorf("the data directory or its file %s was replaced", f.name)
		case info.Size() < f.opened.Size():
			return fmt.Errorf("the file %s in the data directory was truncated", f.name)
		}
	}
	return nil
}

// snapshotMissing reports whether the latest snapshot was deleted. That is no failure, because the node has the state in
// memory, and can write it again.
func (c *fileCheck) snapshotMissing() bool {
	id := c.snapshot.Load()
	if id == nil {
		return false
	}
	_, err := os.Stat(filepath.Join(c.dir, snapshotsDir, *id, stateFile))
	return isMissing(err)
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// run reports the result of each check to health until ctx is canceled. It does not share the goroutine of health,
// which must go on reporting while a file system hangs.
func (c *fileCheck) run(ctx context.Context, health *diskHealth) {
	for wakeup.Sleep(ctx, healthCheckInterval, nil) {
		health.record(opFileCheck, c.check())
	}
}
