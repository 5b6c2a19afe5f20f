package redisbackend

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/commitdelay"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// timedOutWorker returns a worker whose waiters have all timed out an hour ago, and wait for Redis to remove them.
// It makes no call by itself.
func timedOutWorker(waiters int) *worker {
	cfg := DefaultConfig(conn.Target{})
	cfg.Logger = slog.Default()
	p := unconnectedPool(cfg)
	w := newWorker(p, "k")
	for i := range waiters {
		o := &op{Op: script.Op{Request: acquire(fmt.Sprint(i), time.Second)}, batch: new(sync.WaitGroup), sent: true}
		w.add(o, time.Now().Add(-time.Hour))
		o.wait.waiting = new(semaphore.Waiting)
		o.wait.timer = w.timeouts.AfterFunc(0, func() {})
		w.handleAcquire(o, semaphore.Reply{Value: script.Queued{}}, 0)
		w.pending = nil
		w.leave(o, dropPosition, nil)
	}
	return w
}

func TestClientDoesNotWaitForABacklogOfLeaves(t *testing.T) {
	w := timedOutWorker(3 * script.MaxOps)
	renew := &op{Op: script.Op{Request: semaphore.Renew{Key: "k", Holder: "h"}}}
	w.add(renew, time.Now())
	w.Args(0, new(conn.Watermark))
	if got := slices.Index(w.inFlight, renew); got != script.MaxOps-1 || len(w.inFlight) != script.MaxOps {
		t.Errorf("got the renewal at index %d of %d ops, want it at the end of a full call", got, len(w.inFlight))
	}
}

func TestBacklogOfLeavesIsUncertainOnlyIfRedisStopsAnswering(t *testing.T) {
	const waiters = 3 * script.MaxOps
	w := timedOutWorker(waiters)
	w.Args(0, new(conn.Watermark))

	w.tick(w.backlogAt.Add(leaveTimeout/2), false)
	if got := len(w.waiters); got != waiters {
		t.Errorf("%d waiters are left while the backlog drains, want all %d", got, waiters)
	}

	w.tick(w.backlogAt.Add(leaveTimeout), false)
	if got := len(w.waiters); got != 0 {
		t.Errorf("%d waiters are left although Redis is silent, want none", got)
	}
}

// Under a new number, Redis would execute the ops a second time. A client that gives up would get CLUSTERDOWN for a
// request that was applied.
func TestCallStaysUnresolvedIfItsRetryIsNotSent(t *testing.T) {
	w := timedOutWorker(0)
	release := &op{Op: script.Op{Request: semaphore.Release{Key: "k", Holder: "h"}}}
	w.add(release, time.Now())
	w.Args(0, new(conn.Watermark))
	number := w.call.Number

	w.handleFailure(io.EOF)
	w.handleFailure(conn.ErrUnavailable)
	if !release.mayHaveEffect() {
		t.Error("the release counts as not applied, although its first attempt may have run")
	}
	w.Args(0, new(conn.Watermark))
	if w.call.Number != number {
		t.Errorf("the call is repeated as number %d, want %d", w.call.Number, number)
	}
}

// Redis can defer the repeated request, and then reject the next call.
func TestRejectionIsUncertainOnlyForARequestThatALossHasLeftInDoubt(t *testing.T) {
	w := timedOutWorker(0)
	repeated := addRequest(w, semaphore.Release{Key: "k", Holder: "a"})
	w.Args(0, new(conn.Watermark))
	w.handleFailure(io.EOF)
	w.Args(0, new(conn.Watermark))
	w.handleReply(&script.Reply{AfterLoss: true})

	fresh := addRequest(w, semaphore.Release{Key: "k", Holder: "b"})
	w.Args(0, new(conn.Watermark))
	w.handleFailure(&conn.RejectedError{Reply: "NOPERM no permission"})
	if got := fmt.Sprint(repeated.Err); !strings.HasPrefix(got, "UNCERTAIN ") {
		t.Errorf("the repeated release: got %s, want UNCERTAIN", got)
	}
	if got := fmt.Sprint(fresh.Err); !strings.HasPrefix(got, "BACKEND ") {
		t.Errorf("the new release: got %s, want BACKEND", got)
	}
}

// requestsOf returns the types of a holder's requests in the call in flight.
func requestsOf(w *worker, holder string) string {
	var types []string
	for _, o := range w.inFlight {
		if o.Holder() == holder {
			types = append(types, fmt.Sprintf("%T", o.Request))
		}
	}
	return strings.Join(types, " ")
}

// Otherwise a restarted process would get INUSE, because Redis would still have the waiter of its predecessor.
func TestRequestDoesNotOvertakeTheLeaveOfItsHolder(t *testing.T) {
	const waiters = 3 * script.MaxOps
	w := timedOutWorker(waiters)
	last := fmt.Sprint(waiters - 1)
	w.add(&op{Op: script.Op{Request: acquire(last, 0)}}, time.Now())
	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, last), "script.Leave semaphore.Acquire"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	// The Leave is sent only once.
	for w.cleanup.len() > 0 {
		if w.cleanup.pop().Holder() == last {
			t.Error("the Leave is still in the cleanup")
		}
	}
}

// Otherwise the wait would end, and a grant that only the Acquire can find would be held until its lease expires.
func TestLeaveDoesNotOvertakeItsRequeuedAcquire(t *testing.T) {
	w := timedOutWorker(2)
	w.resync()
	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, "1"), "semaphore.Acquire script.Leave"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Otherwise the client would get null, and the Acquire would then be granted.
func TestDeferredLeaveDoesNotOvertakeItsRequeuedAcquire(t *testing.T) {
	w := timedOutWorker(1)
	w.Args(0, new(conn.Watermark))
	ticket := w.inFlight[0].Request.(script.Leave).Ticket
	requeue := script.Result{Reply: semaphore.Reply{Value: script.Requeue{}}, Event: true, Ticket: ticket}
	w.handleReply(&script.Reply{Results: []script.Result{requeue}})
	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, "0"), "semaphore.Acquire script.Leave"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// An event can end a wait while its Acquire is being requeued.
func TestRequeueOfAnEndedWaitLeavesNothingBehind(t *testing.T) {
	grant := func(token int64) any { return &semaphore.Grant{Holder: "0", Token: token, Lease: time.Minute} }
	for _, tt := range []struct {
		name          string
		event, result any
		want          string
	}{
		{"canceled, then queued", nil, script.Queued{}, "script.Revoke"},
		{"canceled, then granted", nil, grant(1), "script.Revoke"},
		{"granted, then granted anew", grant(1), grant(2), "script.Revoke"},
		{"the same grant twice", grant(1), grant(1), ""},
	} {
		w := timedOutWorker(1)
		w.resync()
		w.resync() // a waiter is requeued only once
		w.Args(0, new(conn.Watermark))
		event := script.Result{Reply: semaphore.Reply{Value: tt.event}, Event: true, Ticket: w.inFlight[0].Ticket}
		w.handleReply(&script.Reply{Results: []script.Result{event, {Reply: semaphore.Reply{Value: tt.result}}, {}}})
		w.Args(0, new(conn.Watermark))
		if got := requestsOf(w, "0"); got != tt.want {
			t.Errorf("%s: the next call has %q, want %q", tt.name, got, tt.want)
		}
	}
}

// addRequest adds a client's request, and returns where its reply will be.
func addRequest(w *worker, request semaphore.Request) *semaphore.Reply {
	o := &op{Op: script.Op{Request: request}, reply: new(semaphore.Reply), batch: new(sync.WaitGroup)}
	o.batch.Add(1)
	w.add(o, time.Now())
	return o.reply
}

// The event of a grant can precede the result of its Acquire, if Redis has lost the reply that said "queued".
func TestGrantWithoutAWaiterIsRevokedUnlessItsAcquireIsInFlight(t *testing.T) {
	w := timedOutWorker(0)
	addRequest(w, acquire("repeated", time.Hour))
	w.Args(0, new(conn.Watermark))
	grant := func(holder string, ticket uint64) script.Result {
		return script.Result{Reply: semaphore.Reply{Value: &semaphore.Grant{Holder: holder}}, Event: true, Ticket: ticket}
	}
	w.handleReply(&script.Reply{Results: []script.Result{grant("repeated", w.inFlight[0].Ticket), grant("gone", 1)}})
	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, "repeated")+", "+requestsOf(w, "gone"), "semaphore.Acquire, script.Revoke"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWaitThatIsCanceledInFlightLeavesTheQueue(t *testing.T) {
	w := timedOutWorker(0)
	addRequest(w, acquire("x", time.Hour))
	w.Args(0, new(conn.Watermark))
	w.leave(w.inFlight[0], dropPosition, nil)
	w.handleReply(&script.Reply{Results: []script.Result{{Reply: semaphore.Reply{Value: script.Queued{}}}}})
	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, "x"), "script.Leave"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	w.halt()
}

// The admission would be lost, and large requests would in the end all get BUSY.
func TestWorkerThatWaitsForAdmissionIsNotRemoved(t *testing.T) {
	w := timedOutWorker(0)
	w.pool.admissions.taken = maxAdmitted
	deferAll(w)
	if w.idle() {
		t.Error("the worker is idle")
	}
}

func TestRejectedCallFailsNewRequestsButNoWaiter(t *testing.T) {
	w := timedOutWorker(1)
	w.resync()
	reply := addRequest(w, semaphore.Release{Key: "k", Holder: "h"})
	w.Args(0, new(conn.Watermark))
	w.handleFailure(&conn.RejectedError{Reply: "NOPERM no permissions"})
	wantCode(t, *reply, semaphore.CodeBackend)

	w.Args(0, new(conn.Watermark))
	if got, want := requestsOf(w, "0"), "semaphore.Acquire script.Leave"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRequestIsSentAgainAfterACallThatDidNothing(t *testing.T) {
	full := &conn.RejectedError{Reply: "OOM command not allowed"}
	for name, failures := range map[string][]error{
		"late":            {nil}, // the reply is empty
		"full, then down": {full, conn.ErrUnavailable},
	} {
		w := timedOutWorker(0)
		w.pool.submit = func(...conn.Call) {}
		addRequest(w, acquire("x", 0))
		deferAll(w)
		for _, err := range failures {
			w.Args(0, new(conn.Watermark))
			w.Done(nil, err)
		}
		if w.phase != submitted {
			t.Errorf("%s: no call follows", name)
		}
		w.Args(0, new(conn.Watermark))
		if got := requestsOf(w, "x"); got != "semaphore.Acquire" || w.call.OutOfMemory {
			t.Errorf("%s: the next call has %q and OutOfMemory=%v, want an ordinary acquire", name, got, w.call.OutOfMemory)
		}
	}
}

func TestWorkerCallsWhenRedisAsksForItAndIsThenIdle(t *testing.T) {
	for _, delay := range []time.Duration{0, 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			w := timedOutWorker(0)
			calls := make(chan time.Time, 1)
			w.pool.submit = func(...conn.Call) { calls <- time.Now() }
			asked := time.Now()
			w.mu.Lock()
			w.handleReply(&script.Reply{NextCall: delay})
			w.unlockAndSubmit()
			if got := (<-calls).Sub(asked); got != delay {
				t.Errorf("the call came after %v, want %v", got, delay)
			}

			w.Args(0, new(conn.Watermark))
			w.Done(nil, conn.ErrUnavailable)
			if !w.idle() {
				t.Error("the worker is never removed")
			}
		})
	}
}

func TestDeferredReconcileCountsThePermitsOfAllItsCalls(t *testing.T) {
	w := timedOutWorker(0)
	reply := addRequest(w, semaphore.Reconcile{Key: "k"})
	w.Args(0, new(conn.Watermark))
	w.handleReply(&script.Reply{Reclaimed: 200})
	w.Args(0, new(conn.Watermark))
	w.handleReply(&script.Reply{Results: []script.Result{{Reply: semaphore.Reply{Value: semaphore.Number(30)}}}})
	if reply.Value != semaphore.Number(230) {
		t.Errorf("got %v, want 230", reply.Value)
	}
}

func TestDeleteEndsWaitsWithoutHoldingUpTheConnection(t *testing.T) {
	w := timedOutWorker(2)
	waiters := slices.Collect(maps.Values(w.waiters))
	requeued, queued := waiters[0], waiters[1]

	w.mu.Lock()
	w.requeue(requeued)
	w.handleEvent(script.Result{Reply: semaphore.Reply{Value: script.Deleted{}}, Event: true}, 0)
	if !requeued.finished || queued.finished {
		t.Errorf("ended at once: got %v for the requeued waiter and %v for the other, want only the first", requeued.finished, queued.finished)
	}
	if w.hasQueuedWaiters() {
		t.Error("the worker would mix the old waiters with those of a new semaphore")
	}
	w.mu.Unlock()

	for _, o := range waiters {
		wantCode(t, <-semtest.Done(o.wait.waiting), semaphore.CodeNoSem)
	}
}

func TestAnsweredCallEndsAMigration(t *testing.T) {
	w := timedOutWorker(0)
	w.migration = migration{err: errUnavailable, stuck: true}
	w.handleReply(&script.Reply{})
	w.handleFailure(errors.Join(conn.ErrUnavailable, conn.ErrMigrating))
	if w.migration.stuck {
		t.Error("the next migration counts as stuck from its start")
	}
}

// A worker that stayed alive would repeat its abandoned call for as long as the slot is stuck.
func TestStuckSlotKeepsNoWorkerWithAnAbandonedCall(t *testing.T) {
	w := timedOutWorker(0)
	w.sentAt = time.Now()
	w.handleFailure(io.EOF)
	w.migration.stuck = true
	if !w.idle() {
		t.Error("the worker is not idle")
	}
}

func TestOnlyAStuckMigrationEndsTheRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testutil.LogBuffer
		p := timedOutWorker(0).pool
		p.Logger = slog.New(slog.NewTextHandler(&log, nil))
		var sent atomic.Int64
		var failure atomic.Pointer[error]
		p.submit = func(calls ...conn.Call) {
			for _, call := range calls {
				sent.Add(1)
				call.Args(0, new(conn.Watermark))
				call.Done(nil, *failure.Load())
			}
		}
		p.send = func(call conn.Call, _ time.Time) { p.submit(call) }
		s := &faultyServer{pool: p}
		go s.run(t.Context())

		wantBlocked := func(want time.Duration, request semaphore.Request) semaphore.Reply {
			t.Helper()
			start := time.Now()
			reply := s.one(request)
			if got := time.Since(start); got != want {
				t.Errorf("Do has blocked for %v, want %v", got, want)
			}
			return reply
		}

		failure.Store(new(errors.Join(conn.ErrUnavailable, conn.ErrMigrating)))
		wantCode(t, wantBlocked(maxMigration+tickInterval, acquire("first", 0)), semaphore.CodeDown)

		// Later requests do not block, neither after a rest nor behind the retries of a waiter.
		time.Sleep(stuckTTL/2 + tickInterval/2)
		waiting := wantBlocked(0, acquire("waiter", time.Minute))
		sent.Store(0)
		wantCode(t, wantBlocked(0, acquire("second", 0)), semaphore.CodeDown)
		if sent.Load() > 0 {
			t.Error("a new request has sent the waiter to Redis again")
		}
		if err := outcome(waiting).Err; !strings.Contains(fmt.Sprint(err), conn.ErrMigrating.Error()) {
			t.Errorf("the wait has ended with %v, want the reason", err)
		}
		if got := log.Count("level=WARN"); got != 1 {
			t.Errorf("got %d warnings, want 1", got)
		}

		failure.Store(&conn.ErrUnavailable)
		time.Sleep(tickInterval) // until then, the last refusal stands
		wantBlocked(p.Hold+tickInterval/2, acquire("during an outage", 0))
	})
}

// addReleases adds the releases of that many calls of Do.
func addReleases(w *worker, senders, releasesEach int) {
	for range senders {
		batch := new(sync.WaitGroup)
		for range releasesEach {
			release := script.Op{Request: semaphore.Release{Key: "k", Holder: "h"}}
			w.add(&op{Op: release, batch: batch, leadingUrgent: true}, time.Now())
		}
	}
}

// answerSlowly lets Redis execute all ops of the worker's next call, as on a slow disk.
func answerSlowly(w *worker) {
	w.Args(0, new(conn.Watermark))
	time.Sleep(commitdelay.Max)
	w.handleReply(&script.Reply{Results: make([]script.Result, len(w.inFlight)), NextCall: -1})
}

func TestCallWaitsForTheClientsThatWereJustAnswered(t *testing.T) {
	type load struct{ senders, releasesEach int }
	for _, tt := range []struct {
		name           string
		answered, next load
		want           time.Duration
	}{
		{"a lone client", load{1, 1}, load{1, 1}, 0},
		{"one pipeline", load{1, 16}, load{1, 1}, 0},
		{"most clients are back", load{16, 1}, load{14, 1}, 0},
		{"half of the clients are back", load{16, 1}, load{8, 1}, commitdelay.Max},
		{"one client is back with a pipeline", load{16, 1}, load{1, 16}, commitdelay.Max},
		{"the next call is full", load{16, 1}, load{1, fullCall}, 0},
		{"the last call was full", load{fullCall, 1}, load{1, 1}, 0},
		{"no client is back", load{16, 1}, load{}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := timedOutWorker(0)
			calls := make(chan time.Time, 2)
			w.pool.submit = func(...conn.Call) { calls <- time.Now() }
			for range 32 {
				answerSlowly(w) // the delay learns how long a call takes
			}
			addReleases(w, tt.answered.senders, tt.answered.releasesEach)
			answerSlowly(w)

			answeredAt := time.Now()
			for range tt.next.senders {
				w.mu.Lock()
				addReleases(w, 1, tt.next.releasesEach)
				w.unlockAndSubmit()
			}
			w.wake() // as for an event

			if got := (<-calls).Sub(answeredAt); got != tt.want {
				t.Errorf("%s: the call came after %v, want %v", tt.name, got, tt.want)
			}
			time.Sleep(time.Second)
			if len(calls) > 0 {
				t.Errorf("%s: a second call was submitted", tt.name)
			}
		})
	}
}

func TestReleaseIsNotDelayedIfAClientWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := timedOutWorker(0)
		w.waiters[1] = &op{wait: &wait{queued: true}}
		addReleases(w, 16, 1)
		answerSlowly(w)

		addReleases(w, 1, 1)
		if !w.claimCall() {
			t.Error("the release waits for other clients")
		}
	})
}
