package storage

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/hashicorp/raft"
)

var recoveryPointSyntax = regexp.MustCompile(`^[0-9a-f]{16}@[0-9]+:[0-9]+$`)

// RecoveryPoint names one node and the last entry of its log. It is the value of --recover-single.
//
// Every new leader appends an entry. So a point becomes obsolete as soon as the node is part of a quorum again, whether
// through a recovery or because the other nodes have returned. A setting that is left in place cannot act twice.
//
// The index alone would not do: a new leader can replace the end of the log by as many entries of its own. The term also
// tells the operator which survivor has the most recent log (Raft paper 5.4.1).
func RecoveryPoint(node string, term, index uint64) string {
	return fmt.Sprintf("%s@%d:%d", node, term, index)
}

// IsRecoveryPoint reports whether text has the form of a result of [RecoveryPoint].
func IsRecoveryPoint(text string) bool { return recoveryPointSyntax.MatchString(text) }

// RecoveryPoint returns the recovery point of the data on disk. Call it before Raft starts.
func (s *Store) RecoveryPoint() (string, error) {
	snapshot, err := latestSnapshot(s.Snapshots)
	if err != nil {
		return "", err
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return "", fmt.Errorf("read the end of the log: %w", err)
	}
	node := s.Identity.Get().ID
	if last <= snapshot.Index {
		return RecoveryPoint(node, snapshot.Term, snapshot.Index), nil
	}

	var entry raft.Log
	if err := s.Log.GetLog(last, &entry); err != nil {
		return "", fmt.Errorf("read the end of the log: %w", err)
	}
	return RecoveryPoint(node, entry.Term, entry.Index), nil
}

// RecoveryPointOf is like [Store.RecoveryPoint], for a node whose Raft is running.
func RecoveryPointOf(node string, r *raft.Raft) string {
	stats := r.Stats() // Raft has no other way to tell the terms
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(stats[name], 10, 64) // Raft has formatted it
		return n
	}
	if number("last_log_index") <= number("last_snapshot_index") {
		return RecoveryPoint(node, number("last_snapshot_term"), number("last_snapshot_index"))
	}
	return RecoveryPoint(node, number("last_log_term"), number("last_log_index"))
}

// checkNotDiverged returns ErrDiverged for a diverged directory, unless the operator has chosen to recover from it.
func (s *Store) checkNotDiverged(opts Options) error {
	if !s.Identity.Get().Diverged {
		return nil
	}
	point, err := s.RecoveryPoint()
	if err != nil {
		return err
	}
	if point != opts.Recover {
		return fmt.Errorf("%s: %w; only if all other nodes are permanently lost, use --recover-single=%s", s.dir, ErrDiverged, point)
	}
	return nil
}

// Bootstrap creates a single-node cluster in a directory without state, and drops any reservation for
// another cluster. Call it before Raft starts.
func (s *Store) Bootstrap(cfg *raft.Config, trans raft.Transport) error {
	err := s.Identity.Set(func(id *Identity) {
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
	err := s.Identity.Set(func(id *Identity) {
		id.Cluster = NewID()
		id.Founder = nil
		id.Diverged = false // this node's state now defines the cluster's
		id.Recovering = true
	})
	if err != nil {
		return err
	}
	if err := raft.RecoverCluster(cfg, scratch, s.Log, s.Stable, s.Snapshots, trans, s.singleNode(trans)); err != nil {
		return err
	}
	return s.Identity.Set(func(id *Identity) { id.Recovering = false })
}

// singleNode returns a configuration with this node as the only voter.
func (s *Store) singleNode(trans raft.Transport) raft.Configuration {
	self := raft.Server{ID: raft.ServerID(s.Identity.Get().ID), Address: trans.LocalAddr()}
	return raft.Configuration{Servers: []raft.Server{self}}
}
