package cluster

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

// submitted records the internal requests that waiters submit.
type submitted struct {
	mu  sync.Mutex
	all []semaphore.Request
}

func (s *submitted) submit(request semaphore.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, request)
}

// want compares what was submitted since the last call.
func (s *submitted) want(t *testing.T, want ...semaphore.Request) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.all, want) {
		t.Errorf("submitted %#v, want %#v", s.all, want)
	}
	s.all = nil
}

var (
	testTicket  = semaphore.Ticket{Process: 7, Number: 1}
	testAcquire = semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Wait: time.Second}
	testCancel  = fsm.CancelWait{Key: "k", Holder: "h", Ticket: testTicket}
	testGrant   = &semaphore.Grant{Holder: "h", Token: 5, Ticket: testTicket}
)

func withWaiters(t *testing.T, test func(t *testing.T, ws *waiters, s *submitted)) {
	synctest.Test(t, func(t *testing.T) {
		s := &submitted{}
		cfg := testConfig("")
		cfg.WaiterGrace = time.Second
		test(t, newWaiters(cfg, s.submit, func() {}), s)
	})
}

func TestWaitEndsAsTheLogSays(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		w := ws.add(testTicket, testAcquire, time.Second)
		ws.notify(fsm.Event{Ticket: testTicket, Reply: semaphore.Reply{Value: testGrant}})
		if got := <-semtest.Done(w); got.Value != testGrant {
			t.Errorf("got %v, want the grant", got)
		}
		time.Sleep(time.Minute)
		s.want(t)
	})
}

// A grant that arrives after UNCERTAIN is revoked, unless its holder asks again within the grace period.
func TestOverdueWaitIsCanceledAndThenUncertain(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		began := time.Now()
		w := ws.add(testTicket, testAcquire, testAcquire.Wait)
		time.Sleep(testAcquire.Wait + cancelAfter - time.Millisecond)
		s.want(t)
		got := <-semtest.Done(w)
		if took := time.Since(began); took < testAcquire.Wait || took > testAcquire.Wait+time.Second {
			t.Errorf("answered after %v, with a WAIT of %v", took, testAcquire.Wait)
		}
		if !errors.Is(got.Err, semaphore.Uncertain("")) {
			t.Errorf("got %v, want UNCERTAIN", got)
		}
		s.want(t, testCancel)
		ws.notify(fsm.Event{Ticket: testTicket, Reply: semaphore.Reply{Value: testGrant}})
		s.want(t)
		time.Sleep(time.Second)
		s.want(t, revoke("k", testGrant))
	})
}

// enqueueMany queues more waiters than several entries can handle.
func (c *fakeRaft) enqueueMany(deadline time.Time) (waits []*semaphore.Waiting) {
	for len(waits) < 30_000 {
		requests := make([]semaphore.Request, semaphore.MaxBatch)
		for i := range requests {
			a := forHolder(strconv.Itoa(len(waits)+i), time.Until(deadline))
			a.Async = true
			requests[i] = a
		}
		for _, reply := range c.node.Do(requests) {
			waits = append(waits, reply.Value.(*semaphore.Waiting))
		}
	}
	return waits
}

// withOverdueQueue runs a test in which so many waits have timed out together that it takes many entries to end them.
// The test commits the entries.
func withOverdueQueue(t *testing.T, test func(t *testing.T, c *fakeRaft, waits []*semaphore.Waiting)) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		deadline := time.Now().Add(time.Minute)
		waits := c.enqueueMany(deadline)

		time.Sleep(time.Until(deadline) - time.Millisecond)
		c.hold()
		time.Sleep(2 * cancelAfter)
		test(t, c, waits)
		c.release()
	})
}

func TestWaitsWithACommonDeadlineTimeOutOverManyEntries(t *testing.T) {
	withOverdueQueue(t, func(t *testing.T, c *fakeRaft, waits []*semaphore.Waiting) {
		queued := func() int64 { return c.node.stateMachine.view.Load().stats.Waiters }
		for queued() > 0 {
			before := queued()
			c.flush()
			if ended := before - queued(); ended > int64(len(waits)/3) {
				t.Fatalf("the entries in flight ended %d of %d waits, and paused all other clients", ended, len(waits))
			}
			time.Sleep(batcher.UncertainAfter / 2)
		}
		for i, w := range waits {
			if got := <-semtest.Done(w); got.Err != nil {
				t.Fatalf("wait %d: got %v, want a timeout", i, got.Err)
			}
		}
	})
}

func TestOverdueWaitsAreUncertainOnceTheBacklogStalls(t *testing.T) {
	withOverdueQueue(t, func(t *testing.T, c *fakeRaft, waits []*semaphore.Waiting) {
		c.flush()
		stalled := time.Now()
		uncertain := 0
		for _, w := range waits {
			if got := <-semtest.Done(w); errors.Is(got.Err, semaphore.Uncertain("")) {
				uncertain++
			}
		}
		if uncertain < len(waits)/2 || time.Since(stalled) > time.Second {
			t.Errorf("got %d UNCERTAIN after %v, want one for each remaining wait within a second", uncertain, time.Since(stalled))
		}
	})
}

// A node that has restarted and then leads disconnects its previous process. That leaves work for the next entry.
func TestRestartOfAnotherNodeDoesNotDelayUncertain(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(0)
		deadline := time.Now().Add(time.Minute)
		w := c.enqueue("a")
		c.hold()
		time.Sleep(time.Until(deadline) + batcher.UncertainAfter/2)

		// Process 2 replaces process 1 of the other node.
		c.mu.Lock()
		for _, process := range []uint64{1, 2} {
			start := fsm.TermStart{Version: fsm.NewestVersion, Term: c.CurrentTerm(), Node: "other", Process: process}
			c.commit(&fakeEntry{term: start.Term, data: fsm.EncodeTermStart(start)})
		}
		c.mu.Unlock()

		if got := <-semtest.Done(w); !errors.Is(got.Err, semaphore.Uncertain("")) {
			t.Errorf("got %v, want UNCERTAIN", got.Err)
		}
		if late := time.Since(deadline); late > time.Second {
			t.Errorf("answered %v after the end of the wait, want at most 1s", late)
		}
		c.release()
	})
}

func TestDeleteEndsAllWaitsOfALongQueue(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(0)
		waits := c.enqueueMany(time.Now().Add(time.Minute))
		c.do(semaphore.Delete{Key: "k"})
		for i, w := range waits {
			if got := <-semtest.Done(w); !errors.Is(got.Err, semaphore.ErrNoSemaphore) {
				t.Fatalf("wait %d: got %v, want NOSEM", i, got)
			}
		}
	})
}

// A client can overtake the node's own requests; see callQueue in package batcher.
func TestOvertakenInternalRequestDoesNotHarmTheRetry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)

		// afterBacklog runs first, and then retry, whose request is applied before the one that first submits.
		afterBacklog := func(first func(), retry ...semaphore.Request) any {
			c.hold()
			for range 20 * semaphore.MaxBatch { // many batches
				c.node.submit(fsm.Noop{})
			}
			first()
			replies := c.send(retry...)
			c.release()
			value := (<-replies)[len(retry)-1].Value
			time.Sleep(moment)
			return value
		}

		lost := c.grant("a")
		replayed := afterBacklog(func() { c.node.Revoke("k", lost, true) }, forHolder("a", 0))
		if !replayed.(*semaphore.Grant).Replayed {
			t.Fatal("the retry has not overtaken the revoke")
		}
		c.want("after a revoke and a retry", 1, 0, 0)

		c.do(semaphore.Release{Key: "k", Holder: "a"})
		lost = c.grant("a")
		afterBacklog(func() { c.node.Revoke("k", lost, true) }, semaphore.Release{Key: "k", Holder: "a"}, forHolder("a", 0))
		c.want("after a revoke, a release and a new acquire", 1, 0, 0)

		old := c.enqueue("b")
		afterBacklog(old.HangUp, forHolder("b", time.Minute))
		c.want("after a hang-up and a retry", 1, 1, 0)

		resumeAll := func() { c.node.waiters.resume(noEvent) }
		afterBacklog(resumeAll, semaphore.Cancel{Key: "k", Holder: "b"})
		c.want("after a resume and a cancel", 1, 0, 0)

		c.enqueue("b")
		retry := afterBacklog(resumeAll, forHolder("b", time.Minute)).(*semaphore.Waiting)
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		c.granted(<-semtest.Done(retry))
	})
}

func TestWaitsAreResumedInOrderWhenTheProcessWasDeclaredLost(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		second := semaphore.Ticket{Process: 7, Number: 2}
		w := ws.add(second, testAcquire, time.Minute)
		ws.add(testTicket, testAcquire, time.Minute)
		ws.resume(noEvent)
		left := testAcquire
		left.Wait = time.Minute
		s.want(t, fsm.Resume{Acquire: left, Ticket: testTicket}, fsm.Resume{Acquire: left, Ticket: second})
		ws.resumed(second, 4, semaphore.Reply{Value: fsm.Queued{}})
		s.want(t)
		ws.resumed(second, 4, semaphore.Reply{Value: testGrant})
		if got := <-semtest.Done(w); got.Value != testGrant {
			t.Errorf("got %v, want the grant that was made meanwhile", got)
		}
		ws.close()
	})
}

// The requests are still queued, and the leader may grant them.
func TestClosingEndsEveryWaitAsUncertain(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		w := ws.add(testTicket, testAcquire, time.Minute)
		ws.revokeLater("k", testGrant)
		ws.close()
		late := ws.add(semaphore.Ticket{Process: 7, Number: 2}, testAcquire, time.Minute)
		for _, w := range []*semaphore.Waiting{w, late} {
			if got := <-semtest.Done(w); !errors.Is(got.Err, semaphore.Uncertain("")) {
				t.Errorf("got %v, want UNCERTAIN", got)
			}
		}
		time.Sleep(time.Hour)
		s.want(t)
	})
}

func noEvent(*waiter) bool { return false }

// A Resume can enqueue the request again. If an earlier event ended the wait, that grant would have no client.
func TestOnlyTheReplyEndsAResumingWait(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, _ *submitted) {
		w := ws.add(testTicket, testAcquire, time.Minute)
		ws.resume(noEvent)
		ws.notify(fsm.Event{Ticket: testTicket})
		ws.resumed(testTicket, 2, semaphore.Reply{Value: testGrant})
		if got := <-semtest.Done(w); got.Value != testGrant {
			t.Errorf("got %v, want the grant", got)
		}
	})
}

func TestCanceledWaitResumesWithoutWaiting(t *testing.T) {
	withWaiters(t, func(t *testing.T, ws *waiters, s *submitted) {
		defer ws.close()
		ws.add(testTicket, testAcquire, time.Minute).Cancel()
		ws.resume(noEvent)
		want := fsm.Resume{Acquire: testAcquire, Ticket: testTicket}
		want.Wait = 0
		s.want(t, testCancel, want)
	})
}

// withDisconnectedWaiters runs a test in which "a" holds the permit, and "first" and "second" were queued by a
// process that has crashed.
func withDisconnectedWaiters(t *testing.T, test func(*testing.T, *fakeRaft)) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		c.enqueue("first")
		c.enqueue("second")
		c.restart()
		c.elect()
		test(t, c)
	})
}

func TestDisconnectedWaitersExpireAfterGrace(t *testing.T) {
	withDisconnectedWaiters(t, func(t *testing.T, c *fakeRaft) {
		if got := c.node.stateMachine.view.Load().stats.Disconnected; got != 2 {
			t.Fatalf("%d disconnected before the first request, want 2", got)
		}
		time.Sleep(justBefore)
		c.want("within the grace", 1, 2, 2)
		time.Sleep(justAfter)
		c.want("after the grace", 1, 0, 0)
	})
}

func TestRetryWithinGraceKeepsThePlace(t *testing.T) {
	withDisconnectedWaiters(t, func(t *testing.T, c *fakeRaft) {
		c.enqueue("third")
		time.Sleep(justBefore - moment)
		second := c.enqueue("second")
		c.want("within the grace", 1, 3, 1)
		time.Sleep(justAfter + moment)
		c.want("after the grace", 1, 2, 0)
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		synctest.Wait()
		if g := c.granted(<-semtest.Done(second)); g.Holder != "second" {
			t.Errorf("granted to %s, want second", g.Holder)
		}
		time.Sleep(10 * time.Second)
		c.want("long after the grant", 1, 1, 0)
	})
}

func TestWaitersSurviveReelection(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		w := c.enqueue("b")
		c.elect()
		c.want("after the change", 1, 1, 0)
		time.Sleep(10 * time.Second)
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		c.granted(<-semtest.Done(w))
	})
}

func TestGeneratedHolderGetsNoGrace(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		made := forHolder("made", time.Minute)
		made.GeneratedHolder = true
		c.do(made)
		c.enqueue("given")
		c.restart()
		c.elect()
		c.want("at first", 1, 1, 1)
	})
}

func TestGrantToDisconnectedWaiterIsRevokedAfterGrace(t *testing.T) {
	withDisconnectedWaiters(t, func(t *testing.T, c *fakeRaft) {
		third := c.enqueue("third")
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		time.Sleep(justBefore)
		c.want("within the grace", 1, 2, 1)
		wantNoReply(t, semtest.Done(third))
		time.Sleep(justAfter)
		if g := c.granted(<-semtest.Done(third)); g.Holder != "third" {
			t.Errorf("granted to %s, want third", g.Holder)
		}
		c.want("after the grace", 1, 0, 0)
	})
}

func TestGrantToDisconnectedWaiterIsKeptAfterRetry(t *testing.T) {
	withDisconnectedWaiters(t, func(t *testing.T, c *fakeRaft) {
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		time.Sleep(justBefore - moment)
		if g := c.grant("first"); !g.Replayed {
			t.Errorf("the repeat got %+v, want the grant that was decided before", g)
		}
		time.Sleep(time.Minute)
		c.want("after the grace", 1, 0, 0)
	})
}

// The waiters are marked even if the first entry that marks them is rejected and the term does not change.
func TestDisconnectSurvivesRejectedEntry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		c.enqueue("first")
		c.restart()
		c.hold()
		c.elect()
		c.fail(c.next(), raft.ErrEnqueueTimeout)
		c.release()
		c.want("at first", 1, 1, 1)
		time.Sleep(justBefore + justAfter)
		c.want("after the grace", 1, 0, 0)
	})
}
