//go:build sdk

package sdk

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// This test runs first, while the drivers load their code.
func TestAcquireAndRelease(t *testing.T) {
	runAlone(t, allModes, func(f *fixture) {
		c := f.client()
		first := c.hold("s", "capacity=2")
		second := c.hold("s", "wait=0")
		c.start("s", "wait=0").want("NoPermit")
		first.send("cancel").want("Canceled")
		c.hold("s").finish()

		h := f.onlyHolder("s")
		if second.holder != h.holder || second.token != h.token || second.slot != h.slot {
			f.Errorf("got holder %s, token %d and slot %d, want %+v", second.holder, second.token, second.slot, h)
		}
		if s := second.inspect(); s.lost || s.token != fmt.Sprint(h.token) || s.remainingMS < 3e6 || s.remainingMS > 3.6e6 {
			f.Errorf("got %+v, want token %d and almost an hour", s, h.token)
		}
		second.finish()
	})
}

func TestWaitInOrder(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		c := f.client()
		tasks := []*task{c.hold("s", "capacity=1"), f.enqueue(c, "s"), f.enqueue(c, "s", "wait=60000")}
		c.start("s", "wait=200", "failopen=1").want("NoPermit")
		for _, t := range tasks {
			t.wantPermit().finish()
		}
	})
}

func TestMaxWaitDoesNotApply(t *testing.T) {
	run(t, allModes.with("--max-wait", "0s"), func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=1")
		waiter := f.enqueue(c, "s")

		holder.finish()
		waiter.wantPermit().finish()
	})
}

func TestCancelWhileWaiting(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client()
		waiter := f.enqueue(c, "s")
		if f.driver.cancelsWait {
			waiter.send("cancel").want("Canceled")
		} else {
			c.do("close").want("OK")
			waiter.wantRejected()
		}
		f.awaitNothingLeft()
		f.setCapacity("s", 1)
		f.client().hold("s").finish()
	})
}

func TestOperatorCancelsWait(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		f.setCapacity("s", 0)
		waiter := f.enqueue(f.client(), "s")
		f.do("SEM.CANCEL", "s", f.queue("s")[0])
		waiter.want("NoPermit")
	})
}

func TestOptionsReachServer(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=3", "permits=3", "lease=7200000", "group=acme", "label=report")
		if h := f.onlyHolder("s"); h.permits != 3 || h.leaseMS < 7e6 || h.leaseMS > 7.3e6 || h.group != "acme" || h.label != "report" {
			f.Errorf("got %+v", h)
		}

		normal := f.enqueue(c, "s", "permits=3")
		urgent := f.enqueue(c, "s", "permits=3", "priority=600000")
		holder.finish()
		urgent.wantPermit().finish()
		normal.wantPermit().finish()
	})
}

func TestPermitHasAllSlots(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		f.setCapacity("s", 5)
		holders := map[int64]string{}
		for _, holder := range []string{"a", "b", "c", "d", "e"} {
			holders[f.acquire("s", holder).Slot] = holder
		}
		c := f.client()
		waiter := f.enqueue(c, "s", "permits=3")
		for _, slot := range []int64{0, 1, 3} {
			f.do("SEM.RELEASE", "s", holders[slot])
		}
		waiter.wantPermit().finish()
		immediate := c.hold("s", "permits=3", "wait=0")
		immediate.finish()
		for _, t := range []*task{waiter, immediate} {
			if t.slot != 0 || t.slots != "0-1,3-3" {
				f.Errorf("%s: got slot %d and the slots %s, want 0 and 0-1,3-3", t.command, t.slot, t.slots)
			}
		}

		single := c.hold("s")
		single.finish()
		if want := fmt.Sprintf("%d-%[1]d", single.slot); single.slots != want {
			f.Errorf("got the slots %s, want %s", single.slots, want)
		}
		f.do("SEM.DELETE", "s", "FORCE")
	})
}

func TestNoPermitSaysWhyAndWhenToRetry(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		c := f.client()
		f.setCapacity("full", 1)
		holder := c.hold("full")
		defer holder.finish()

		f.setCapacity("paused", 1)
		f.do("SEM.PAUSE", "paused", 600_000)
		f.do("SEM.CREATE", "rated", 5, "RATE", 1, 1_200_000)
		c.hold("rated").finish()

		f.do("SEM.CREATE", "in-debt", 5, "BUDGET", 100, 3_600_000, "BURST", 1)
		c.hold("in-debt", "cost=50").finish()

		wantRefusal := func(name, reason string, retryAfter time.Duration) {
			for _, wait := range []string{"wait=0", "wait=200"} {
				t := c.start(name, wait)
				t.want("NoPermit")
				if t.waitReason != reason || !strings.Contains(t.message, "reason: "+reason) {
					f.Errorf("%s: got the reason %q and the message %q, want %q in both", t.command, t.waitReason, t.message, reason)
				}
				if t.retryAfter < retryAfter*8/10 || t.retryAfter > retryAfter*11/10 {
					f.Errorf("%s: retry after %v, want about %v", t.command, t.retryAfter, retryAfter)
				}
			}
		}
		wantRefusal("full", "capacity", 0) // nobody knows when a holder will release
		wantRefusal("paused", "pause", 10*time.Minute)
		wantRefusal("rated", "rate", 20*time.Minute)
		wantRefusal("in-debt", "budget", 30*time.Minute)

		if f.redis == nil { // Redis mode has no groups
			f.setCapacity("shared", 5)
			f.do("SEM.GROUP", "shared", "", "LIMIT", 0)
			wantRefusal("shared", "group_limit", 0)

			f.do("SEM.CREATE", "each", 5, "GROUPBUDGET", 100, 3_600_000, "BURST", 1)
			c.hold("each", "cost=50").finish()
			wantRefusal("each", "group_budget", 30*time.Minute)
		}
	})
}

func TestQueueFull(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client()
		waiters := c.startMany(50, "s", "maxwaiters=40", "failopen=1")
		testutil.Until(f, "ten requests are rejected", func() bool {
			waiters = slices.DeleteFunc(waiters, func(t *task) bool { return happened(t.ended) && t.result == "QueueFull" })
			return len(waiters) == 40
		})
		f.wantInfo("s", "waiters", 40)

		f.setCapacity("s", 50)
		f.finishAll(waiters)
		f.finishAll(c.startMany(50, "s", "maxwaiters=1")) // the limit does not apply while permits are free
	})
}

func TestOutOfMemoryNeverFailsOpen(t *testing.T) {
	run(t, setup{modes: "one"}.with("--max-memory=64KiB"), func(f *fixture) {
		f.setCapacity("s", 2)
		f.setCapacity("filler", 1000)
		c := f.client()
		held := c.hold("s")

		// Each filler is smaller than any request of a library, so none of those fits afterwards.
		for i := 0; !resptest.IsError(f.try("SEM.ACQUIRE", "filler", "HOLDER", i, "PERSIST", "LABEL", "x"), "OOM"); i++ {
			if i == 1000 {
				f.Fatal("the server has no memory quota")
			}
		}
		c.start("s", "failopen=1").want("OutOfMemory")
		c.do("create", "name=new", "capacity=1").want("OutOfMemory")

		held.finish()
		f.do("SEM.DELETE", "filler", "FORCE")
		c.hold("s").finish()
	})
}

func TestServerErrorsHaveCodes(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		c := f.client()
		for option, fix := range map[string]string{"failopen=1": "a capacity to create it", "group=acme": "a group limit"} {
			t := c.start("typo", option)
			t.want("ServerError:NOSEM")
			if !strings.Contains(t.message, "typo") || !strings.Contains(t.message, fix) {
				f.Errorf("got %q, want the name and %q", t.message, fix)
			}
		}
		c.start("s", "capacity=1", "permits=2").want("ServerError:TOOMANY")

		// An error that ends a wait arrives as a result of SEM.POLL.
		f.setCapacity("deleted", 0)
		waiter := f.enqueue(c, "deleted", "capacity=1", "failopen=1")
		f.do("SEM.DELETE", "deleted", "FORCE")
		waiter.want("ServerError:NOSEM")
		if !strings.Contains(waiter.message, "deleted during the wait") {
			f.Errorf("got %q, want the cause", waiter.message)
		}
	})
}
