package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

const (
	testLease  = 30 * time.Second
	shortFault = 10 * time.Second
	longFault  = testLease + 3*time.Second
)

// forLease asks for a permit of "k" as the holder "b", and waits for longer than any test.
func forLease(lease time.Duration) semaphore.Acquire {
	return semaphore.Acquire{Key: "k", Holder: "b", Permits: 1, Lease: lease, Wait: time.Hour}
}

// queueBehindA creates "k", gives its only permit to "a", and queues a request.
func (c *fakeRaft) queueBehindA(request semaphore.Acquire) <-chan semaphore.Reply {
	c.capacity(1)
	c.grant("a")
	return semtest.Done(c.do(request).(*semaphore.Waiting))
}

// releaseA frees the permit of queueBehindA.
func releaseA() semaphore.Release { return semaphore.Release{Key: "k", Holder: "a"} }

// delay puts a request into an entry, and lets time pass in which the node gets no result.
func (c *fakeRaft) delay(request semaphore.Request, d time.Duration) <-chan []semaphore.Reply {
	c.hold()
	replies := c.send(request)
	time.Sleep(d)
	return replies
}

// forward gives the node the result of an entry as a leader would. The node may or may not have applied the entry.
func (c *fakeRaft) forward(entry *fakeEntry) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()

	state := fsm.New()
	entries := slices.Concat(c.log, c.undecided)
	var result fsm.Result
	for _, e := range entries[:slices.Index(entries, entry)+1] {
		var err error
		result, err = state.Apply(e.data, e.term, c.node.stateMachine.wantsReplies)
		if err != nil {
			c.t.Fatal(err)
		}
	}

	replier := c.node.stateMachine.replier
	for _, b := range result.Batches {
		if err := replier.DeliverReplies(b); err != nil {
			c.t.Fatal(err)
		}
	}
	replier.DeliverEvents(result.Events)
}

// withEachSource runs a test for each source of results. catchUp delivers the pending entry from it, and undoes hold.
func withEachSource(t *testing.T, test func(t *testing.T, c *fakeRaft, catchUp func())) {
	for name, catchUp := range map[string]func(*fakeRaft){
		"log": (*fakeRaft).release,
		"leader": func(c *fakeRaft) {
			c.forward(c.next())
			c.release()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				test(t, c, func() { catchUp(c) })
			})
		})
	}
}

// outcome returns the final reply to a single request, which may have to wait.
func outcome(replies <-chan []semaphore.Reply) semaphore.Reply {
	reply := (<-replies)[0]
	if w, waits := reply.Value.(*semaphore.Waiting); waits {
		return <-semtest.Done(w)
	}
	return reply
}

func (c *fakeRaft) wantLease(reply semaphore.Reply, want time.Duration) {
	c.t.Helper()
	if got := c.granted(reply).Lease; (got - want).Abs() > moment {
		c.t.Errorf("got a lease of %v, want %v", got, want)
	}
}

func (c *fakeRaft) wantUncertain(reply semaphore.Reply) {
	c.t.Helper()
	if !errors.Is(reply.Err, semaphore.Uncertain("")) {
		c.t.Errorf("got %+v, %v, want UNCERTAIN", reply.Value, reply.Err)
	}
}

func TestWaiterGetsNoGrantThatExpiredDuringAFault(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		reply := c.queueBehindA(forLease(testLease))
		c.delay(releaseA(), longFault)
		before := c.node.batcher.NextNumber()
		catchUp()
		c.wantUncertain(<-reply)
		if sent := c.node.batcher.NextNumber() - before; sent != 2 {
			t.Errorf("the node sent %d requests, want a Noop and a Resume", sent)
		}
		c.want("after the fault", 0, 0, 0)
	})
}

func TestGeneratedHolderWaitsAgainIfItsGrantExpiredDuringAFault(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		request := forLease(testLease)
		request.GeneratedHolder = true
		reply := c.queueBehindA(request)
		c.enqueue("next")
		c.delay(releaseA(), longFault)
		catchUp()
		c.want("after the fault", 1, 1, 0)
		wantNoReply(t, reply)

		c.do(semaphore.Release{Key: "k", Holder: "next"})
		c.wantLease(<-reply, testLease)
	})
}

func TestLateCopyOfAnExpiredGrantDoesNotEndTheNewWait(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		request := forLease(testLease)
		request.GeneratedHolder = true
		reply := c.queueBehindA(request)
		c.enqueue("next")
		c.delay(releaseA(), longFault)
		withGrant := c.next()
		c.release()
		c.want("after the fault", 1, 1, 0)

		c.forward(withGrant)
		c.want("after the leader's copy", 1, 1, 0)
		wantNoReply(t, reply)
	})
}

// The leader answers the barrier before the follower has caught up with the log.
func TestGrantInTheLogIsConfirmedAfterTheBarrierHasItsReply(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		reply := c.queueBehindA(forLease(testLease))
		c.delay(releaseA(), longFault)
		if err := c.node.stateMachine.replier.DeliverReplies(fsm.BatchResult{First: c.node.batcher.NextNumber()}); err != nil {
			t.Fatal(err)
		}
		c.release()
		c.wantUncertain(<-reply)
	})
}

// No client sends a request after the fault, so only the Noop can pass the barrier.
func TestGrantAfterTheBarrierIsNotConfirmed(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		reply := c.queueBehindA(forLease(testLease))
		c.delay(semaphore.Renew{Key: "k", Holder: "a", Lease: testLease}, shortFault)
		c.release()
		time.Sleep(moment)

		before := c.node.batcher.NextNumber()
		c.granted(<-reply)
		if sent := c.node.batcher.NextNumber() - before; sent != 0 {
			t.Errorf("the node sent %d requests, want none", sent)
		}
	})
}

// The permit becomes free at a tick, so the node has no request outstanding.
func TestWaiterGetsTheLeaseThatIsLeftAfterAFault(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		const untilFree = activeTickInterval / 2
		reply := c.queueBehindA(forLease(testLease))
		c.do(semaphore.Renew{Key: "k", Holder: "a", Lease: untilFree})
		c.hold()
		time.Sleep(untilFree + shortFault)
		catchUp()
		c.wantLease(<-reply, testLease-shortFault)
	})
}

func TestDirectGrantIsConfirmedAfterAFault(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		c.capacity(1)
		replies := c.delay(forLease(200*time.Millisecond), shortFault)
		catchUp()
		c.wantUncertain(outcome(replies))

		replies = c.delay(forLease(testLease), shortFault)
		catchUp()
		c.wantLease(outcome(replies), testLease-shortFault)
	})
}

func TestDirectGrantIsConfirmedAfterItsWaitHasEnded(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		c.capacity(1)
		request := forLease(testLease)
		request.Wait = longFault - moment
		replies := c.delay(request, longFault)
		catchUp()
		if got := outcome(replies); got.Value != nil || got.Err != nil {
			t.Errorf("got %+v, %v, want a timeout", got.Value, got.Err)
		}
	})
}

func TestAsyncGrantIsConfirmedLongAfterItsWaitHasEnded(t *testing.T) {
	const (
		fault        = maxSilence + time.Second // less than Config.Hold, after which the call gets UNCERTAIN
		confirmation = batcher.UncertainAfter / 2
	)
	for name, test := range map[string]struct {
		capacity int64 // "a" has one permit, and releases it right after the request
		lease    time.Duration
	}{
		"direct and valid":   {2, testLease},
		"direct and expired": {2, time.Second},
		"queued and valid":   {1, testLease},
		"queued and expired": {1, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(test.capacity)
				c.grant("a")
				request := forLease(test.lease)
				request.Wait = time.Second
				request.Async = true

				c.hold()
				replies := c.send(request, releaseA())
				time.Sleep(fault)
				c.flush()
				time.Sleep(confirmation)
				c.release()

				got := outcome(replies)
				if test.lease > fault {
					if lease := c.granted(got).Lease; lease > test.lease-fault+moment {
						t.Errorf("got a lease of %v, want at most %v", lease, test.lease-fault)
					}
				} else if got.Value != nil || got.Err != nil {
					t.Errorf("got %+v, %v, want a timeout", got.Value, got.Err)
				}
			})
		})
	}
}

func TestUnansweredConfirmationEndsInTime(t *testing.T) {
	const (
		wait  = maxSilence
		fault = wait + batcher.UncertainAfter/2
	)
	for name, test := range map[string]struct {
		async bool
		want  time.Duration
	}{
		"blocking": {false, wait + batcher.UncertainAfter},
		"ASYNC":    {true, fault + batcher.UncertainAfter},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(1)
				request := forLease(testLease)
				request.Wait = wait
				request.Async = test.async

				start := time.Now()
				replies := c.delay(request, fault)
				c.flush()
				c.wantUncertain(outcome(replies))
				if took := time.Since(start); (took - test.want).Abs() > moment {
					t.Errorf("got the reply after %v, want %v", took, test.want)
				}
			})
		})
	}
}

func TestAsyncWaitGetsNoMoreTimeWithoutASilence(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		request := forHolder("b", moment)
		request.Async = true

		start := time.Now()
		replies := c.delay(request, batcher.UncertainAfter/2)
		c.flush()
		c.wantUncertain(outcome(replies))
		if took, limit := time.Since(start), request.Wait+time.Second; took > limit {
			t.Errorf("got the reply after %v, want at most %v", took, limit)
		}
	})
}

func TestDirectGrantInASnapshotIsConfirmedAfterAFault(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		replies := c.delay(forLease(testLease), shortFault)
		c.install()
		time.Sleep(time.Second) // the cluster's clock continues from the snapshot
		c.reelect()
		c.wantLease(outcome(replies), testLease-time.Second)
	})
}

// A Resume would queue the request again.
func TestCancelDuringAFaultStaysACancel(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		request := forLease(testLease)
		request.GeneratedHolder = true
		reply := c.queueBehindA(request)
		c.delay(semaphore.Cancel{Key: "k", Holder: "b"}, shortFault)
		catchUp()
		c.want("after the fault", 1, 0, 0)
		if got := <-reply; got.Value != nil || got.Err != nil {
			t.Errorf("got %+v, %v, want no permit", got.Value, got.Err)
		}
	})
}

func TestGrantThatCannotBeConfirmedIsDeliveredAtOnce(t *testing.T) {
	for name, request := range map[string]semaphore.Acquire{
		"no WAIT":    forHolder("b", 0),
		"tiny lease": forLease(time.Millisecond),
		"replay":     forHolder("a", time.Hour),
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(2)
				c.grant("a")
				replies := c.delay(request, maxSilence+moment)
				c.release()
				c.granted((<-replies)[0])
			})
		})
	}
}

func TestHealthyNodeConfirmsNothing(t *testing.T) {
	withEachSource(t, func(t *testing.T, c *fakeRaft, catchUp func()) {
		c.capacity(1)
		handOver := func(when string) {
			before := c.node.batcher.NextNumber()
			time.Sleep(10*idleTickInterval + idleTickInterval/2)
			first := c.delay(forHolder("a", time.Hour), moment)
			catchUp()
			c.granted((<-first)[0])

			w := c.do(forLease(testLease)).(*semaphore.Waiting)
			time.Sleep(10*time.Minute + activeTickInterval/2)
			c.delay(releaseA(), moment)
			catchUp()
			c.granted(<-semtest.Done(w))
			c.do(semaphore.Release{Key: "k", Holder: "b"})

			if sent := c.node.batcher.NextNumber() - before; sent != 4 {
				t.Errorf("%s: the node sent %d requests, want only the 4 of its clients", when, sent)
			}
		}
		handOver("at first")

		c.delay(semaphore.Inspect{Key: "k"}, longFault)
		catchUp()
		time.Sleep(moment)
		handOver("long after a fault")
	})
}

func TestDiskThatIsAlwaysSlowIsNoFault(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		const fsync = maxSilence + time.Second
		c.capacity(1)
		c.hold()
		commit := func(request semaphore.Request) <-chan []semaphore.Reply {
			replies := c.send(request)
			for len(replies) == 0 {
				time.Sleep(fsync)
				c.flush()
			}
			return replies
		}
		for range 3 {
			commit(semaphore.Inspect{Key: "k"})
		}
		c.granted((<-commit(forLease(testLease)))[0])
	})
}

func TestOneSlowBatchDoesNotHideALaterFault(t *testing.T) {
	var b barrier
	for _, took := range []time.Duration{moment, longFault, moment} {
		b.committed(took)
		if got := b.silenceLimit(); got > maxSilence+moment {
			t.Errorf("after a batch of %v: got the limit %v, want about %v", took, got, maxSilence)
		}
	}
}
