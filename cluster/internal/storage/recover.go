package storage

import (
	"fmt"

	"github.com/hashicorp/raft"
)

func errNothingToRecover(dir string) error {
	return fmt.Errorf("--recover-single: there is nothing to recover in %s", dir)
}

// checkRecoverOption verifies that opts.Recover suits the directory.
func (s *Store) checkRecoverOption(opts Options) error {
	id := s.Identity.Get()
	hasState, err := s.HasState()
	if err != nil {
		return err
	}

	switch {
	case !hasState && opts.Recover:
		return errNothingToRecover(s.dir)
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
