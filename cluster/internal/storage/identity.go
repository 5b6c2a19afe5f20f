package storage

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/semserver/semserver/internal/atomicfile"
)

const (
	identityFile = "node.json"
	// formatVersion covers the layout of the directory and of the log files. Entries have their own version.
	formatVersion = 1
)

// ErrRemoved is the reason why a removed node stops and refuses to start again.
var ErrRemoved = errors.New("this node was removed from the cluster by SEM.NODE REMOVE; start it on an empty directory to join again")

// ErrDiverged is the reason why a node with Identity.Diverged refuses to start.
var ErrDiverged = errors.New("this node's state has diverged from the rest of the cluster; start it on an empty directory, with the same version as the other nodes, to rejoin")

// Identity is the content of node.json: who the node is and which cluster it belongs to.
type Identity struct {
	Format int `json:"format"`
	// ID is the Raft server ID. It is random and never changes.
	ID string `json:"id"`
	// LogSalt is a random value that marks the start of each write in the log; see the type wal. It must stay secret,
	// so that clients cannot imitate the mark.
	LogSalt string `json:"log_salt"`
	// Cluster is the cluster ID. Until the node has Raft state, it is only a reservation. It is empty
	// for a node that has never had peers.
	Cluster string `json:"cluster,omitempty"`
	// Founder is the node that made the reservation. It has no meaning once the node has Raft state.
	Founder *NodeAddr `json:"founder,omitempty"`
	// Removed is set when an operator has removed the node. The directory cannot be opened again.
	Removed bool `json:"removed,omitempty"`
	// Diverged is set when the node's state checksum differed from the majority's. Its snapshots may
	// contain the wrong state, so the directory can only be opened to recover from it.
	Diverged bool `json:"diverged,omitempty"`
	// CopiedAt is the index of a snapshot that the node has received instead of computing the state itself. It is reset
	// to 0 once the other nodes have confirmed a later checksum. Until then the state is only as good as its source's.
	CopiedAt uint64 `json:"copied_at,omitempty"`
	// Recovering is set while Store.Recover runs. If it is interrupted, the next start must repeat it.
	Recovering bool `json:"recovering,omitempty"`
}

// NodeAddr is a node's ID and peer address.
type NodeAddr struct {
	Node    string `json:"node"`
	Address string `json:"address"`
}

// NewID returns a random node or cluster ID.
func NewID() string {
	var b [8]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// ReadIdentity reads the identity in dir without locking the directory. It returns the zero Identity
// if there is none.
func ReadIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil
	}
	if err != nil {
		return Identity{}, fmt.Errorf("read data directory (--data-dir): %w", err)
	}
	var id Identity
	if err := json.Unmarshal(data, &id); err != nil {
		return Identity{}, fmt.Errorf("read identity %s: %w", path, err)
	}
	switch {
	case id.Format != formatVersion:
		return Identity{}, fmt.Errorf("data directory %s has format %d, but this version reads only format %d; "+
			"use the version that wrote it", dir, id.Format, formatVersion)
	case id.ID == "":
		return Identity{}, fmt.Errorf("%s: no id", path)
	}
	return id, nil
}

// WriteIdentity replaces the identity in dir. A running node uses [IdentityStore.Update] instead.
func WriteIdentity(dir string, id Identity) error {
	id.Format = formatVersion
	data, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	if err := WriteFileAtomic(filepath.Join(dir, identityFile), append(data, '\n')); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// IdentityStore holds the identity of a running node. It is safe for concurrent use.
type IdentityStore struct {
	dir     string
	mu      sync.Mutex // serializes Update
	current atomic.Pointer[Identity]
}

// NewIdentityStore returns a store that starts with id and writes updates to dir.
func NewIdentityStore(dir string, id Identity) *IdentityStore {
	s := &IdentityStore{dir: dir}
	s.current.Store(&id)
	return s
}

// Get returns the identity that was last written. It never waits for the disk.
func (s *IdentityStore) Get() Identity { return *s.current.Load() }

// Update calls change on a copy of the identity and fsyncs the result. It writes nothing if
// change fails or changes nothing. Calls are serialized. To modify Founder, replace the pointer.
func (s *IdentityStore) Update(change func(*Identity) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	id := s.Get()
	if err := change(&id); err != nil {
		return err
	}
	if id == s.Get() {
		return nil
	}

	if err := WriteIdentity(s.dir, id); err != nil {
		return err
	}
	s.current.Store(&id)
	return nil
}

// Set is Update for a change that cannot fail.
func (s *IdentityStore) Set(change func(*Identity)) error {
	return s.Update(func(id *Identity) error {
		change(id)
		return nil
	})
}

// loadIdentity reads the identity in dir, or creates one. The caller holds the directory's lock.
func loadIdentity(opts Options) (*IdentityStore, error) {
	id, err := ReadIdentity(opts.Dir)
	if err != nil {
		return nil, err
	}
	if id.Removed {
		return nil, fmt.Errorf("%s: %w", opts.Dir, ErrRemoved)
	}

	if id.ID == "" {
		// An identity without a stable store counts as damage, so the stable store must be durable first.
		if err := atomicfile.SyncDir(opts.Dir); err != nil {
			return nil, fmt.Errorf("fsync data directory: %w", err)
		}
		id = Identity{Format: formatVersion, ID: NewID(), LogSalt: NewID()}
		if err := WriteIdentity(opts.Dir, id); err != nil {
			return nil, err
		}
	}
	return NewIdentityStore(opts.Dir, id), nil
}
