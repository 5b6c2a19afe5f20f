package cluster

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/trial"
	"github.com/semserver/semserver/semaphore"
)

func TestSnapshotWaitsForAChangeThatIsInItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusals := []error{raft.ErrLeadershipTransferInProgress, refusedSnapshot(t), nil}
		took := 0
		err := retryDuringChange(t.Context(), func() error {
			took++
			return refusals[took-1]
		})
		if err != nil || took != len(refusals) {
			t.Errorf("got %v at attempt %d, want it done at attempt %d", err, took, len(refusals))
		}
	})
}

func TestSnapshotThatAChangeDoesNotLetThroughIsRefusedForCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := retryDuringChange(ctx, func() error { return raft.ErrLeadershipTransferInProgress })
		wantCode(t, "snapshot", err, semaphore.CodeDown)
	})
}

func TestSnapshotThatFailsIsNotTriedAgain(t *testing.T) {
	full := errors.New("disk full")
	took := 0
	err := retryDuringChange(t.Context(), func() error { took++; return full })
	if !errors.Is(err, full) || took != 1 {
		t.Errorf("got %v after %d attempts, want %v after one", err, took, full)
	}
}

// refusedSnapshot is what Raft says of a snapshot during which the members changed.
func refusedSnapshot(t *testing.T) error {
	t.Helper()
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = "a", raftLogger(testConfig(t.TempDir()).Logger)
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = standaloneElectionTimeout, standaloneElectionTimeout, standaloneElectionTimeout
	_, trans := raft.NewInmemTransport("a")
	store, machine := raft.NewInmemStore(), &changingMachine{t: t}
	r, err := raft.NewRaft(cfg, machine, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	machine.raft = r
	alone := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	if err := r.BootstrapCluster(alone).Error(); err != nil {
		t.Fatal(err)
	}
	trial.Until(t, "leads", func() bool { return r.State() == raft.Leader })
	if err := r.Apply(nil, 0).Error(); err != nil {
		t.Fatal(err)
	}
	refusal := r.Snapshot().Error()
	if refusal == nil {
		t.Fatal("Raft has written a snapshot while its members changed")
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	return refusal
}

// changingMachine is a state machine that sees the members change while its snapshot is taken.
type changingMachine struct {
	t    *testing.T
	raft *raft.Raft
}

func (c *changingMachine) Apply(*raft.Log) any         { return nil }
func (c *changingMachine) Restore(io.ReadCloser) error { return nil }
func (c *changingMachine) Release()                    {}

func (c *changingMachine) Persist(sink raft.SnapshotSink) error { return sink.Close() }

func (c *changingMachine) Snapshot() (raft.FSMSnapshot, error) {
	before := c.raft.CommitIndex()
	c.raft.AddNonvoter("b", "b", 0, 0)
	trial.Until(c.t, "decided", func() bool { return c.raft.CommitIndex() > before })
	return c, nil
}
