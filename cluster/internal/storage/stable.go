package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

const (
	stableFile  = "raft.db"
	termKey     = "CurrentTerm" // defined by hashicorp/raft
	lockTimeout = time.Second
)

var errLocked = errors.New("in use by another process")

// openStable opens or creates the stable store, which locks the directory.
func openStable(dir string) (*raftboltdb.BoltStore, error) {
	db, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(dir, stableFile),
		// Leave NoFreelistSync off. With it, bbolt rebuilds its free list in a separate goroutine, where Open could
		// not recover from the panic that a corrupt page causes.
		BoltOptions: &bbolt.Options{Timeout: lockTimeout},
	})
	if errors.Is(err, bbolt.ErrTimeout) { //nolint:staticcheck // the value that bbolt.Open returns
		return nil, fmt.Errorf("data directory %s is %w; each node needs its own (--data-dir)", dir, errLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", stableFile, err)
	}
	return db, nil
}

// getUint64 returns 0 for a key that was never set.
func getUint64(stable raft.StableStore, key string) (uint64, error) {
	value, err := stable.GetUint64([]byte(key))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, fmt.Errorf("read %s from %s: %w", key, stableFile, err)
	}
	return value, nil
}

// stableStore is the stable store as Raft sees it. A node that cannot record its term or vote must
// stop. Raft would panic in one of its own goroutines, so stableStore calls fatal first.
type stableStore struct {
	raft.StableStore
	log    *parallelLog
	health *diskHealth
	fatal  func(error)
}

// SetUint64 implements raft.StableStore.
func (s stableStore) SetUint64(key []byte, value uint64) error {
	s.log.drain() // rule 2 of the parallel log write
	return s.write(key, func() error { return s.StableStore.SetUint64(key, value) })
}

// Set implements raft.StableStore.
func (s stableStore) Set(key, value []byte) error {
	return s.write(key, func() error { return s.StableStore.Set(key, value) })
}

func (s stableStore) write(key []byte, set func() error) error {
	return s.health.track(opTerm, func() error {
		err := set()
		if err != nil && s.fatal != nil {
			err = fmt.Errorf("cannot write %s to %s: %w; check the disk and restart the node", key, stableFile, err)
			s.fatal(err)
		}
		return err
	})
}
