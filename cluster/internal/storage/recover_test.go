package storage

import (
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func raftConfig(s *Store) *raft.Config {
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = raft.ServerID(s.Identity.Get().ID), hclog.NewNullLogger()
	return cfg
}

type undeletableLog struct{ raft.LogStore }

func (undeletableLog) DeleteRange(_, _ uint64) error { return syscall.EIO }

func TestInterruptedRecoveryMustBeRepeated(t *testing.T) {
	t.Parallel()
	_, trans := raft.NewInmemTransport("")
	s := newStore(t)
	write(t, s, 2, 1, 10)
	s.Log = undeletableLog{s.Log}
	if err := s.Recover(raftConfig(s), &raft.MockFSM{}, trans); err == nil {
		t.Fatal("Recover succeeded without deleting the log")
	}
	must(t, s.Close())

	s = open(t, s.dir)
	if !s.Identity.Get().Recovering {
		t.Error("the identity does not record the interrupted recovery")
	}
	var state raft.MockFSM
	must(t, s.Recover(raftConfig(s), &state, trans), s.Close())
	members, err := open(t, s.dir).Configuration()
	if len(members.Servers) != 1 || len(state.Logs()) != 10 {
		t.Errorf("recovered %d entries with members %v (%v), want 10 with one member", len(state.Logs()), members, err)
	}
}

// A former leader has entries that were never committed. When the others return, their leader replaces those.
func TestRecoveryPointChangesIfTheEndOfTheLogIsReplaced(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 10)
	before, err := s.RecoveryPoint()
	must(t, err, s.Log.DeleteRange(9, 10))
	write(t, s, 3, 9, 10)

	after, err := s.RecoveryPoint()
	if err != nil || after == before {
		t.Errorf("got %s (%v), want another point than before", after, err)
	}
}
