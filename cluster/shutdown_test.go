package cluster

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func TestHaltUnblocksAllClients(t *testing.T) {
	n, disk := nodeOnFailingDisk(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	defer disk.broken.Store(false)
	do(t, n, semaphore.Create{Key: "k", Capacity: 0})
	line := do(t, n, semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Wait: time.Hour}).(*semaphore.Waiting)
	disk.broken.Store(true)
	undecided := make(chan semaphore.Reply, 1)
	go func() {
		undecided <- n.Do([]semaphore.Request{semaphore.Acquire{Key: "k", Holder: "b", Permits: 1, Wait: time.Hour}})[0]
	}()
	for disk.refused.Load() == 0 {
		runtime.Gosched()
	}
	line.Cancel()
	n.Halt()
	if r := <-semtest.Done(line); !errors.Is(r.Err, semaphore.Uncertain("a")) {
		t.Errorf("the waiter got %v, want UNCERTAIN", r)
	}
	if r := <-undecided; !errors.Is(r.Err, semaphore.ErrShutdown) && !errors.Is(r.Err, semaphore.Uncertain("b")) {
		t.Errorf("the pending call got %v, want SHUTDOWN or UNCERTAIN", r)
	}
}

func TestCloseInterruptsCompactionOnFailedDisk(t *testing.T) {
	t.Parallel()
	disk := &faultyDisk{}
	n := openClusterWith(t, 1, func(cfg Config) (*Node, error) {
		cfg.wrapLog = func(log raft.LogStore) raft.LogStore { disk.LogStore = log; return disk }
		return Open(cfg)
	})[0]
	do(t, n, semaphore.Create{Key: "k", Capacity: 1})
	disk.gate.Lock()
	committed := n.raft.CommitIndex()
	doAsync(n, forHolder("a", 0))
	testutil.Until(t, "committed", func() bool { return n.raft.CommitIndex() > committed })
	disk.full = true
	disk.gate.Unlock()
	n.stateMachine.logBytes.Store(n.cfg.SnapshotBytes)
	time.Sleep(2 * compactionPoll)
	closeNode(t, n)
}

// A request that is queued after the disconnect would be granted although its client is gone.
func TestShutdownCancelsWaitersThatStayConnected(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		defer ws.close()
		ws.add(testTicket, testAcquire, time.Minute).Detach()
		ws.disconnected(func(*waiter) bool { return true })
		want := testCancel
		want.KeepPosition = true
		s.want(t, want)
	})
}

// A follower can get the reply to a Resume from the leader before it applies the disconnect that precedes the Resume.
func TestShutdownDoesNotTrustADisconnectThatAResumeHasUndone(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		w := c.enqueue("b")

		c.hold()
		w.Detach()
		c.next() // the disconnect
		c.node.waiters.resume(noEvent)
		resume, _ := c.node.batcher.TakeEntry(c.CurrentTerm(), forward.Backlog{Requests: semaphore.MaxBatch}, true)
		header, err := fsm.CheckBatch(resume.Data)
		if err != nil {
			t.Fatal(err)
		}
		queued := fsm.BatchResult{First: header.First, Replies: []semaphore.Reply{{Value: fsm.Queued{}}}}
		if err := c.node.stateMachine.replier.DeliverReplies(queued); err != nil {
			t.Fatal(err)
		}

		c.flush()
		wantNoReply(t, semtest.Done(w))
	})
}

func TestDetachedWaitIsUncertainWithoutALeader(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, _ *submitted) {
		defer ws.close()
		w := ws.add(testTicket, testAcquire, time.Hour)
		began := time.Now()
		w.Detach()
		got := <-semtest.Done(w)
		if took := time.Since(began); !errors.Is(got.Err, semaphore.Uncertain("")) || took != ws.cfg.Hold {
			t.Errorf("got %v after %v, want UNCERTAIN after %v", got, took, ws.cfg.Hold)
		}
		w.Detach()
		time.Sleep(2 * time.Hour) // must not answer again
	})
}
