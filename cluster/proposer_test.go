package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

func TestRejectedEntryIsRetried(t *testing.T) {
	for _, refusal := range []error{raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress, raft.ErrNotLeader} {
		t.Run(refusal.Error(), func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(1)
				c.hold()
				replies := c.send(forHolder("h", 0))
				c.fail(c.next(), refusal)
				wantNoReply(t, replies)
				c.release() // the term does not change
				if g := c.granted((<-replies)[0]); g.Replayed {
					t.Error("granted twice, want once")
				}
				c.want("in the end", 1, 0, 0)
			})
		})
	}
}

func TestRejectedEntryWithoutLeaderIsClusterDown(t *testing.T) {
	refuse := func(err error) func(*fakeRaft) { return func(c *fakeRaft) { c.fail(c.next(), err) } }
	for name, refused := range map[string]func(*fakeRaft){
		"no room in Raft's queue": refuse(raft.ErrEnqueueTimeout),
		"leadership on the move":  refuse(raft.ErrLeadershipTransferInProgress),
		"not the leader":          refuse(raft.ErrNotLeader),
		"stale":                   (*fakeRaft).commitStale,
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(1)
				c.hold()
				replies := c.send(forHolder("h", 0))
				c.leads.Store(false)
				refused(c)
				if got := (<-replies)[0].Err; !errors.Is(got, semaphore.ErrDown) {
					t.Errorf("got %v, want %v", got, semaphore.ErrDown)
				}
				c.release()
				c.elect()
				c.want("in the end", 0, 0, 0)
			})
		})
	}
}

// The term can change between building an entry and proposing it.
func TestStaleEntryIsRetried(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.hold()
		replies := c.send(forHolder("h", 0))
		c.commitStale()
		wantNoReply(t, replies)
		c.release()
		if g := c.granted((<-replies)[0]); g.Replayed {
			t.Error("granted twice, want once")
		}
	})
}

func TestRejectedTermStartIsRetried(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.restart()
		c.hold()
		c.elect()
		c.fail(c.next(), raft.ErrEnqueueTimeout)
		c.release()
		c.want("in the end", 0, 0, 0)
	})
}

// unresolved runs a test in which the node lost leadership with a request of "h" in flight.
func unresolved(t *testing.T, test func(t *testing.T, c *fakeRaft, lost *fakeEntry, replies <-chan []semaphore.Reply)) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.hold()
		replies := c.send(forHolder("h", 0))
		lost := c.next()
		c.lose(lost)
		time.Sleep(time.Second)
		wantNoReply(t, replies)
		test(t, c, lost, replies)
	})
}

func TestUnresolvedEntryIsAnsweredFromTheLog(t *testing.T) {
	unresolved(t, func(t *testing.T, c *fakeRaft, lost *fakeEntry, replies <-chan []semaphore.Reply) {
		c.arrive(lost)
		g := c.granted((<-replies)[0])
		c.release()
		c.elect()
		if again := c.grant("h"); again.Token != g.Token || g.Replayed {
			t.Errorf("granted %+v and then %+v, want one grant", g, again)
		}
		time.Sleep(time.Minute)
		c.want("in the end", 1, 0, 0)
	})
}

func TestUnresolvedEntryIsRetriedInTheNextTerm(t *testing.T) {
	unresolved(t, func(t *testing.T, c *fakeRaft, _ *fakeEntry, replies <-chan []semaphore.Reply) {
		c.elect()
		wantNoReply(t, replies)
		c.succeed() // the TermStart
		c.release()
		if g := c.granted((<-replies)[0]); g.Replayed {
			t.Error("granted twice, want once")
		}
		c.want("in the end", 1, 0, 0)
	})
}

func TestUnresolvedEntryTimesOutAsUncertain(t *testing.T) {
	unresolved(t, func(t *testing.T, c *fakeRaft, _ *fakeEntry, replies <-chan []semaphore.Reply) {
		if got := (<-replies)[0].Err; !errors.Is(got, semaphore.Uncertain("h")) {
			t.Errorf("got %v, want UNCERTAIN", got)
		}
		c.release()
		c.elect()
		time.Sleep(time.Minute)
		c.want("in the end", 0, 0, 0)
	})
}

func TestInternalRequestsSurviveLeaderChange(t *testing.T) {
	lose := func(c *fakeRaft) {
		c.lose(c.next())
		time.Sleep(2 * c.cfg.Hold) // internal requests have no deadline
		c.release()
		c.elect()
	}
	t.Run("cancel", func(t *testing.T) {
		withLeader(t, func(t *testing.T, c *fakeRaft) {
			c.capacity(1)
			c.grant("a")
			w := c.enqueue("b")
			c.hold()
			w.Cancel()
			lose(c)
			if reply := <-semtest.Done(w); reply.Err != nil || reply.Value != nil {
				t.Errorf("got %v, want no permit", reply)
			}
			c.want("in the end", 1, 0, 0)
		})
	})
	t.Run("revoke", func(t *testing.T) {
		withLeader(t, func(t *testing.T, c *fakeRaft) {
			c.capacity(1)
			g := c.grant("a")
			c.hold()
			c.node.Revoke("k", g, false)
			lose(c)
			c.want("in the end", 0, 0, 0)
		})
	})
}

func TestLeaderTicksEverySecondOnlyWhileALeaseWaitOrQuarantineCanEnd(t *testing.T) {
	persist := semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: semaphore.Persist}
	// A semaphore that an acquire has created keeps a deadline, at which it is removed.
	briefJob := semaphore.Acquire{Key: "job", Holder: "a", Permits: 1, Lease: time.Second, Create: true, Capacity: 2}
	quarantine := semaphore.Create{Key: "job", Capacity: 2, Settings: semaphore.Settings{
		Quarantine: semaphore.OptionalDuration{Set: true, Value: time.Hour},
	}}

	for name, test := range map[string]struct {
		requests []semaphore.Request
		want     time.Duration
	}{
		"lease":                    {[]semaphore.Request{forHolder("a", 0)}, time.Second},
		"wait":                     {[]semaphore.Request{persist, forHolder("b", time.Hour)}, time.Second},
		"quarantine":               {[]semaphore.Request{quarantine, briefJob}, time.Second},
		"no deadline":              {nil, time.Minute},
		"finished job":             {[]semaphore.Request{briefJob}, time.Minute},
		"finished job and PERSIST": {[]semaphore.Request{briefJob, persist}, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(1)
				for _, request := range test.requests {
					c.do(request)
				}
				time.Sleep(2 * briefJob.Lease)

				for range 10 {
					began := time.Now()
					time.Sleep(test.want)
					if n := len(c.entries(began)); n != 1 {
						t.Fatalf("%d entries in %v, want 1", n, test.want)
					}
				}
			})
		})
	}
}

func TestRestartKeepsTheRefillOfAQuietBudget(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		const amount = 1000
		c.do(semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Budget: semaphore.NewBudget(amount, time.Hour, amount)}})
		c.do(semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: time.Second, Cost: 900})
		time.Sleep(time.Hour)

		c.restart()
		c.elect()
		if got := c.do(semaphore.Inspect{Key: "k"}).(*semaphore.Info).BudgetAvailable; got != amount {
			t.Errorf("%d of the budget is available, want %d", got, amount)
		}
	})
}

func TestDeadlineBetweenIdleTicksIsMet(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		const idle = 90500 * time.Millisecond
		c.do(semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Idle: semaphore.OptionalDuration{Set: true, Value: idle}}})
		time.Sleep(idle + minTickInterval)
		if left := c.node.stateMachine.view.Load().stats.Semaphores; left != 0 {
			t.Errorf("%d semaphores are left after their idle time, want 0", left)
		}
	})
}

func TestDeadlineBetweenTicksIsMet(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		const lease = 2500 * time.Millisecond
		c.do(semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: lease})
		began := time.Now()
		w := c.enqueue("b")
		time.Sleep(lease - time.Millisecond)
		wantNoReply(t, semtest.Done(w))
		c.granted(<-semtest.Done(w))
		if took := time.Since(began); took > lease+minTickInterval+time.Millisecond {
			t.Errorf("granted after %v, want when the lease of %v is over", took, lease)
		}
	})
}

func TestManyDeadlinesShareAnEntry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		const leases, apart = 100, time.Millisecond
		c.capacity(leases)
		for i := range leases {
			c.do(semaphore.Acquire{Key: "k", Holder: fmt.Sprint(i), Permits: 1, Lease: 500*time.Millisecond + time.Duration(i)*apart})
		}
		began := time.Now()
		c.hold()
		time.Sleep(apart / 2)
		for time.Since(began) < time.Second { // the next deadline passes while an entry is being written
			time.Sleep(2 * apart)
			c.flush()
		}
		c.release()
		if n, most := len(c.entries(began)), int(leases*apart/minTickInterval)+1; n > most {
			t.Errorf("%d entries for %d deadlines that are %v apart, want at most %d", n, leases, apart, most)
		}
		if left := c.node.stateMachine.view.Load().stats.Holders; left != 0 {
			t.Errorf("%d leases are still held, want 0", left)
		}
	})
}

// If more deadlines expire together than one entry can process, further entries follow immediately.
func TestExpiryBacklogIsProcessedAtOnce(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		const rounds = 40
		c.capacity(rounds * semaphore.MaxBatch)
		began := time.Now()
		for round := range rounds {
			requests := make([]semaphore.Request, semaphore.MaxBatch)
			for i := range requests {
				requests[i] = semaphore.Acquire{Key: "k", Holder: fmt.Sprint(round, i), Permits: 1, Lease: time.Second}
			}
			<-c.send(requests...)
		}
		time.Sleep(time.Second - minTickInterval - time.Since(began))
		before := time.Now()
		time.Sleep(2 * minTickInterval)
		if left := c.node.stateMachine.view.Load().stats.Holders; left != 0 {
			t.Errorf("%d of %d leases are still held, want 0", left, rounds*semaphore.MaxBatch)
		}
		if n := len(c.entries(before)); n < 2 {
			t.Errorf("%d entries did it, want several: else this test shows nothing", n)
		}
	})
}

func TestIdleNodeIsReadyAfterReelection(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.elect()
		time.Sleep(activeTickInterval)
		if err := c.node.Ready(); err != nil {
			t.Errorf("got %v, want that it is ready", err)
		}
	})
}

func TestProposerOfAFollowerSleepsUntilItIsElected(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.restart()
		time.Sleep(moment)
		c.asked.Store(0)
		time.Sleep(time.Minute)
		if asked := c.asked.Load(); asked != 0 {
			t.Errorf("it has polled Raft's state %d times", asked)
		}

		c.elect()
		if !c.node.proposer.isLeader() {
			t.Error("it does not lead after the election")
		}
	})
}
