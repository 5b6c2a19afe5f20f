package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

func errNothingToRecover(dir string) error {
	return fmt.Errorf("--recover-single: there is nothing to recover in %s", dir)
}

// checkRestoreOptions verifies that opts.Restore and opts.Recover suit the directory.
func (s *Store) checkRestoreOptions(opts Options) error {
	id := s.Identity.Get()
	hasState, err := s.HasState()
	if err != nil {
		return err
	}

	switch {
	case hasState && opts.Restore:
		return fmt.Errorf("--restore needs an empty data directory, but %s has state; to keep that state, start without --restore", s.dir)
	case !hasState && opts.Recover:
		return errNothingToRecover(s.dir)
	case !hasState && id.Restoring && !opts.Restore:
		return fmt.Errorf("the restore into %s was interrupted; start with --restore again, or on an empty directory", s.dir)
	case id.Recovering && !opts.Recover:
		return fmt.Errorf("the recovery of %s was interrupted; start with --recover-single again", s.dir)
	}
	return nil
}

// Bootstrap creates a single-node cluster in a directory without state, and drops any reservation for
// another cluster. Call it before Raft starts.
func (s *Store) Bootstrap(cfg *raft.Config, trans raft.Transport) error {
	err := s.Identity.set(func(id *Identity) {
		id.Cluster = ""
		id.Founder = nil
	})
	if err != nil {
		return err
	}
	return raft.BootstrapCluster(cfg, s.Log, s.Stable, s.Snapshots, trans, s.singleNode(trans))
}

// Restore is like Bootstrap, but the cluster starts from a backup, which becomes its first snapshot. The
// snapshot appears atomically and last, so an interrupted Restore can be repeated.
func (s *Store) Restore(backup io.Reader, trans raft.Transport) error {
	const (
		term               = 1
		configurationIndex = 1
		snapshotIndex      = 2 // not 1, which boundaryLog.GetLog excludes
	)
	err := s.Identity.set(func(id *Identity) {
		id.Cluster = ""
		id.Founder = nil
		id.Restoring = true
	})
	if err != nil {
		return err
	}
	if err := s.Stable.SetUint64([]byte(termKey), term); err != nil {
		return err
	}

	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, snapshotIndex, term, s.singleNode(trans), configurationIndex, trans)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sink, backup); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}

	return s.Identity.set(func(id *Identity) { id.Restoring = false })
}

// Recover makes this node the only member after a permanent loss of quorum, like etcd's
// --force-new-cluster. It replays the whole log, committed or not, into scratch and takes a snapshot. The
// cluster gets a new ID, so former members are rejected if they return. Call it before Raft starts.
func (s *Store) Recover(cfg *raft.Config, scratch raft.FSM, trans raft.Transport) error {
	err := s.Identity.set(func(id *Identity) {
		id.Cluster = NewID()
		id.Founder = nil
		id.Recovering = true
	})
	if err != nil {
		return err
	}
	if err := raft.RecoverCluster(cfg, scratch, s.Log, s.Stable, s.Snapshots, trans, s.singleNode(trans)); err != nil {
		return err
	}
	return s.Identity.set(func(id *Identity) { id.Recovering = false })
}

// singleNode returns a configuration with this node as the only voter.
func (s *Store) singleNode(trans raft.Transport) raft.Configuration {
	self := raft.Server{ID: raft.ServerID(s.Identity.Get().ID), Address: trans.LocalAddr()}
	return raft.Configuration{Servers: []raft.Server{self}}
}
