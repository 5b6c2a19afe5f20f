package batcher

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/commitdelay"
	"github.com/semserver/semserver/semaphore"
)

const testTerm = 1

// testBatcher is a batcher with a clock that the test sets.
type testBatcher struct {
	*Batcher
	time time.Duration
}

func newTestBatcher(t *testing.T, calls ...*Call) *testBatcher {
	t.Helper()
	b := &testBatcher{}
	b.Batcher = New(7, semaphore.DefaultLimits(), func() time.Duration { return b.time })
	// The delay learns that commits take long, as on a slow disk.
	for range 32 {
		b.delay.Sent(0, 0)
		b.delay.Answered(0, 0, commitdelay.Max)
	}
	b.Attach(testTerm)
	for _, c := range calls {
		b.add(c)
	}
	return b
}

// releases is a call with that many requests.
func releases(count int, started time.Duration) *Call {
	var requests []semaphore.Request
	for i := range count {
		requests = append(requests, semaphore.Release{Key: "k", Holder: fmt.Sprint(i)})
	}
	return newCall(requests, started)
}

func newCall(requests []semaphore.Request, now time.Duration) *Call {
	c := &Call{done: make(chan struct{}, 1)}
	c.reset(requests, now)
	return c
}

func repliesTo(first uint64, count int) fsm.BatchResult {
	return fsm.BatchResult{First: first, Replies: make([]semaphore.Reply, count)}
}

// takes returns the header of the next entry's batch, or nil if none is due.
func (b *testBatcher) takes(t *testing.T, term uint64) []fsm.BatchHeader {
	t.Helper()
	own, ok := b.TakeEntry(term, forward.Backlog{}, false)
	if !ok {
		return nil
	}
	header, err := fsm.CheckBatch(own.Data)
	if err != nil {
		t.Fatal(err)
	}
	return []fsm.BatchHeader{header}
}

func wantBatches(t *testing.T, when string, got []fsm.BatchHeader, want ...fsm.BatchHeader) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got batches %v, want %v", when, got, want)
	}
}

func TestBatchCarriesWholeCallsUpToItsLimit(t *testing.T) {
	const full = semaphore.MaxBatch
	b := newTestBatcher(t, releases(full, 0), releases(full-1, 0), releases(full, 0), releases(full, 0))
	wantBatches(t, "first", b.takes(t, testTerm), fsm.BatchHeader{Process: 7, First: 1, Requests: 2*full - 1})
	wantBatches(t, "second", b.takes(t, testTerm), fsm.BatchHeader{Process: 7, First: 2 * full, Requests: 2 * full})
}

// repeated is a call with count copies of a request.
func repeated(count int, request semaphore.Request) *Call {
	return newCall(slices.Repeat([]semaphore.Request{request}, count), 0)
}

func TestRenewalDoesNotWaitForOtherConnections(t *testing.T) {
	for name, greedy := range map[string]func() *Call{
		"pipelines":    func() *Call { return releases(semaphore.MaxBatch, 0) },
		"listings":     func() *Call { return repeated(1, semaphore.Holders{Key: "k", Count: semaphore.MaxCount}) },
		"large grants": func() *Call { return repeated(semaphore.MaxBatch, semaphore.Acquire{Key: "k", Permits: 1 << 40}) },
	} {
		b := newTestBatcher(t)
		for range 100 {
			b.add(greedy())
		}
		renewal := repeated(1, semaphore.Renew{Key: "k", Holder: "h"})
		b.add(renewal)

		calls := b.cut(0).calls
		if !slices.Contains(calls, renewal) || len(calls) > 5 {
			t.Errorf("%s: the first batch has %d calls, want the renewal and at most 4 others", name, len(calls))
		}
	}
}

func TestLightCallsDoNotStarveAHeavyOne(t *testing.T) {
	heavy := releases(semaphore.MaxBatch, 0)
	b := newTestBatcher(t, releases(1, 0), heavy)
	for range 4 * semaphore.MaxBatch {
		b.add(releases(1, 0))
	}
	if calls := slices.Concat(b.cut(0).calls, b.cut(0).calls); !slices.Contains(calls, heavy) {
		t.Error("the second oldest call is not in the first two batches")
	}
}

func TestClientDoesNotWaitForABacklogOfInternalCalls(t *testing.T) {
	const backlog = 10 * maxBatchWeight
	b := newTestBatcher(t)
	for i := range uint64(backlog) {
		b.Submit(fsm.CancelWait{Ticket: semaphore.Ticket{Number: i}})
	}
	busy := releases(semaphore.MaxBatch, 0)
	b.add(busy)

	var canceled uint64
	for batches := 0; canceled < backlog; batches++ {
		next := b.cut(0)
		if next.requests > maxBatchWeight || batches < 9 && next.requests < maxBatchWeight {
			t.Fatalf("batch %d has %d requests, want a full batch of %d", batches, next.requests, maxBatchWeight)
		}
		if last := next.calls[len(next.calls)-1]; (last == busy) != (batches == 0) {
			t.Fatalf("batch %d: want the client's call at the end of batch 0", batches)
		}
		for _, c := range next.calls {
			if cancel, ok := c.requests[0].(fsm.CancelWait); ok {
				if cancel.Ticket.Number != canceled {
					t.Fatalf("got internal call %d, want %d", cancel.Ticket.Number, canceled)
				}
				canceled++
			}
		}
	}
	if !b.Idle() {
		t.Error("calls are left")
	}
}

func TestManyRequestsAreSplitIntoTwoEntries(t *testing.T) {
	b := newTestBatcher(t)
	for range 2 * fullBatch {
		b.add(releases(1, 0))
	}
	for i := range 2 {
		if got := b.takes(t, testTerm); len(got) != 1 || got[0].Requests != fullBatch {
			t.Errorf("entry %d carries %v, want half of the requests", i, got)
		}
	}
}

func TestSecondEntryIsSentOnlyIfItIsFull(t *testing.T) {
	b := newTestBatcher(t, releases(1, 0))
	b.takes(t, testTerm)
	if wake := b.add(releases(fullBatch-1, 0)); wake || b.takes(t, testTerm) != nil {
		t.Error("a small second entry is sent before the first is applied")
	}
	if wake := b.add(releases(1, 0)); !wake || b.takes(t, testTerm) == nil {
		t.Error("a full second entry is not sent")
	}
	b.add(releases(semaphore.MaxBatch, 0))
	if b.takes(t, testTerm) != nil {
		t.Error("a third entry is sent while two are in flight")
	}
	b.EntryApplied(testTerm, nil)
	b.Complete(repliesTo(1, 1))
	if b.takes(t, testTerm) == nil {
		t.Error("nothing is sent although one entry was applied")
	}
}

// Outstanding batches are resent to the next leader in order, with the same sequence numbers. Nothing is sent to
// a former leader.
func TestNewLeaderGetsEverythingOutstanding(t *testing.T) {
	b := newTestBatcher(t, releases(1, 0))
	b.takes(t, testTerm)
	b.add(releases(fullBatch, 0))
	b.takes(t, testTerm)
	b.add(releases(3, 0))
	b.Attach(testTerm + 1)
	if b.takes(t, testTerm) != nil {
		t.Error("a batch is sent to the former leader")
	}
	wantBatches(t, "to the new leader", append(b.takes(t, testTerm+1), b.takes(t, testTerm+1)...),
		fsm.BatchHeader{Process: 7, First: 1, Requests: 1}, fsm.BatchHeader{Process: 7, First: 2, Requests: fullBatch})
}

func TestBatchThatIsSentAgainWaitsOnlyForWhatIsLeft(t *testing.T) {
	c := newCall([]semaphore.Request{semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Wait: 3 * time.Second}}, 0)
	b := newTestBatcher(t, c)
	b.takes(t, testTerm)
	b.Resend()
	b.time = time.Second
	b.takes(t, testTerm)
	want := fsm.AppendRequest(nil, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Wait: 2 * time.Second})
	if string(c.encoded) != string(want) {
		t.Errorf("sent again as %q, want %q", c.encoded, want)
	}
}

func TestCallersGetAnAnswerInTime(t *testing.T) {
	const hold = 5 * time.Second
	waiting := []semaphore.Request{semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Wait: time.Second}}
	sent := func(b *testBatcher) { b.TakeEntry(testTerm, forward.Backlog{}, false) }
	for _, c := range []struct {
		name     string
		requests []semaphore.Request
		prepare  func(*testBatcher)
		by       time.Duration
		want     error
	}{
		{"not sent", releases(1, 0).requests, func(*testBatcher) {}, hold, ErrNotApplied},
		{"sent", releases(1, 0).requests, sent, hold, ErrUncertain},
		{"not sent, with WAIT", waiting, func(*testBatcher) {}, 2 * time.Second, ErrNotApplied},
		{"sent, with WAIT", waiting, sent, 2 * time.Second, ErrUncertain},
		{"sent to a leader whose term is over", releases(1, 0).requests, func(b *testBatcher) {
			sent(b)
			b.EntryApplied(testTerm+1, nil)
		}, hold, ErrNotApplied},
		{"refused", releases(1, 0).requests, func(b *testBatcher) {
			own, _ := b.TakeEntry(testTerm, forward.Backlog{}, false)
			b.Rejected(own.Batch)
		}, hold, ErrNotApplied},
	} {
		t.Run(c.name, func(t *testing.T) {
			one := newCall(c.requests, 0)
			b := newTestBatcher(t, one)
			c.prepare(b)
			b.time = c.by - 200*time.Millisecond
			untilNext := b.AbandonOverdue(hold)
			if one.err != nil {
				t.Fatal("the caller gets an answer too early")
			}
			if b.time+untilNext > c.by {
				t.Errorf("the next check is at %v, after the deadline at %v", b.time+untilNext, c.by)
			}
			b.time = c.by
			b.AbandonOverdue(hold)
			<-one.done
			if got := one.err; got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			b.Attach(testTerm + 1)
			if own, ok := b.TakeEntry(testTerm+1, forward.Backlog{}, false); ok && !bytes.HasSuffix(own.Data, fsm.AppendRequest(nil, fsm.Noop{})) {
				t.Errorf("an abandoned request is sent again as %q, want a no-op", one.encoded)
			}
		})
	}
}

// A connection with asynchronous waits has other work to do, so it must not be held for a whole WAIT.
func TestUnresolvedAsyncAcquireIsHeldLikeOtherRequests(t *testing.T) {
	const hold = 5 * time.Second
	request := semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Wait: time.Hour}
	blocking := Call{requests: []semaphore.Request{request}}
	if got := blocking.deadline(hold, true); got < time.Hour {
		t.Errorf("a blocking request is abandoned after %v, want its whole WAIT", got)
	}

	request.Async = true
	async := Call{requests: []semaphore.Request{request}}
	if got := async.deadline(hold, true); got != hold {
		t.Errorf("an asynchronous request is abandoned after %v, want %v", got, hold)
	}
}

func TestClosedBatcherFailsAllCalls(t *testing.T) {
	sent, queued := releases(1, 0), releases(1, 0)
	b := newTestBatcher(t, sent)
	b.takes(t, testTerm)
	b.add(queued)
	b.Close()
	<-sent.done
	<-queued.done
	if sent.err != ErrUncertain || queued.err != semaphore.ErrShutdown {
		t.Errorf("sent: %v, queued: %v, want uncertain and stopped", sent.err, queued.err)
	}
	late := releases(1, 0)
	if b.add(late); late.err != semaphore.ErrShutdown {
		t.Error("a closed batcher accepts a call")
	}
}

func TestSnapshotCompletesWhatItContains(t *testing.T) {
	b := newTestBatcher(t, releases(1, 0))
	b.takes(t, testTerm)
	b.add(releases(fullBatch, 0))
	b.takes(t, testTerm)
	if done := b.CompleteBefore(2); len(done) != 1 || done[0].first != 1 {
		t.Fatalf("got %v, want the first batch", done)
	}
	b.Resend()
	wantBatches(t, "afterwards", b.takes(t, testTerm), fsm.BatchHeader{Process: 7, First: 2, Requests: fullBatch})
}

func TestRepliesHaveToFitTheBatch(t *testing.T) {
	b := newTestBatcher(t, releases(2, 0))
	b.takes(t, testTerm)
	if _, err := b.Complete(repliesTo(1, 1)); !errors.Is(err, errReplyCount) {
		t.Errorf("one reply to two requests: got %v, want %v", err, errReplyCount)
	}
	if done, err := b.Complete(repliesTo(1, 2)); done == nil || err != nil {
		t.Errorf("got %v and %v, want the batch", done, err)
	}
	if done, err := b.Complete(repliesTo(1, 2)); done != nil || err != nil {
		t.Errorf("again: got %v and %v, want nothing", done, err)
	}
}

func TestFollowerSendsAgainAfterSnapshotCompletesItsBatch(t *testing.T) {
	b := newTestBatcher(t, releases(1, 0))
	b.Take(testTerm)
	b.add(releases(1, 0))
	b.CompleteBefore(2)
	if data, _ := b.Take(testTerm); data == nil {
		t.Error("got no batch, want the next one")
	}
}

func TestCommitDelayCountsForwardedBatches(t *testing.T) {
	b := newTestBatcher(t)
	all := forward.Backlog{Batches: 4, Requests: 16}
	results := []fsm.BatchResult{{Process: 1}, {Process: 2}, {Process: 3}, {Process: 4}}
	b.TakeEntry(testTerm, all, false)
	b.EntryApplied(testTerm, results)
	if own, ok := b.TakeEntry(testTerm, forward.Backlog{Batches: 2, Requests: 16}, false); ok || own.Delay != commitdelay.Max {
		t.Errorf("with 2 of 4 followers: got a delay of %v, want %v", own.Delay, commitdelay.Max)
	}
	if _, ok := b.TakeEntry(testTerm, all, false); !ok {
		t.Error("with all followers: got a delay, want an entry")
	}
	b.EntryApplied(testTerm, results)
	if _, ok := b.TakeEntry(testTerm, forward.Backlog{}, true); !ok {
		t.Error("an urgent entry is delayed")
	}
}

func TestCommitDelayCountsCallsAndNotRequests(t *testing.T) {
	const requests = 16
	for calls, wantDelay := range map[int]bool{1: false, requests: true} {
		for _, role := range []string{"leader", "follower"} {
			b := newTestBatcher(t)
			for range calls {
				b.add(releases(requests/calls, 0))
			}
			result := repliesTo(1, requests)
			result.Process = b.process
			if role == "leader" {
				b.takes(t, testTerm)
				b.EntryApplied(testTerm, []fsm.BatchResult{result})
			} else {
				b.Take(testTerm)
			}
			b.Complete(result)

			if delayed := !b.add(releases(1, 0)); delayed != wantDelay {
				t.Errorf("%s, %d calls: the next request is delayed: %t, want %t", role, calls, delayed, wantDelay)
			}
		}
	}
}

// The client was told that its request will never be applied, so the encoding is out of date however young it is.
func TestCallThatIsAbandonedRightAfterAResendBecomesANoop(t *testing.T) {
	const hold = 5 * time.Second
	c := releases(1, 0)
	b := newTestBatcher(t, c)

	b.time = hold - maxEncodingAge/2
	own, _ := b.TakeEntry(testTerm, forward.Backlog{}, false)
	b.Rejected(own.Batch)

	b.time = hold
	b.AbandonOverdue(hold)
	if c.err != ErrNotApplied {
		t.Fatalf("got %v, want %v", c.err, ErrNotApplied)
	}

	b.Attach(testTerm + 1)
	own, _ = b.TakeEntry(testTerm+1, forward.Backlog{}, false)
	if !bytes.HasSuffix(own.Data, fsm.AppendRequest(nil, fsm.Noop{})) {
		t.Errorf("the request is sent again as %q, want a no-op", c.encoded)
	}
}
