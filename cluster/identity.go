package cluster

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"

	"github.com/semserver/semserver/cluster/storage"
)

const (
	identityFile = "node.json"
	formatNow    = 1
)

// loadIdentity reads the directory's identity, or gives it one. The caller holds the directory's lock.
func loadIdentity(cfg Config) (storage.Identity, error) {
	dir, logStore := cfg.DataDir, cfg.LogStore
	id, err := storage.ReadIdentity(dir)
	switch {
	case err != nil:
		return storage.Identity{}, err
	case id.ID == "":
		id = storage.Identity{Format: formatNow, ID: storage.NewID(), LogStore: logStore, Restoring: cfg.Restore != ""}
		return id, storage.WriteIdentity(dir, id)
	case id.LogStore != logStore:
		return storage.Identity{}, fmt.Errorf("%s was made with --log-store %s and cannot be opened with %s", dir, id.LogStore, logStore)
	case id.Removed:
		return storage.Identity{}, fmt.Errorf("%s: %w", dir, storage.ErrRemoved)
	}
	return id, nil
}

// refuseForeign refuses a directory that holds files but no identity: it is somebody else's.
func refuseForeign(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	foreign := ""
	for _, e := range entries {
		switch e.Name() {
		case identityFile:
			return nil
		case identityFile + ".new", stableFile, "lost+found": // of a first start that was cut short
		default:
			foreign = e.Name()
		}
	}
	if foreign != "" {
		return fmt.Errorf("data directory %s is not empty and not ours (it holds %q): name another one (--data-dir)", dir, foreign)
	}
	return nil
}

// newIncarnation names one life of a node's process.
func newIncarnation() uint64 {
	var b [8]byte
	for {
		rand.Read(b[:])
		if n := binary.BigEndian.Uint64(b[:]); n != 0 {
			return n
		}
	}
}
