//go:build sdk

package sdk

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// createWithBudget creates the semaphore "s". Its budget is so large that no request waits for it.
func (f *fixture) createWithBudget(capacity int) {
	f.Helper()
	f.do("SEM.CREATE", "s", capacity, "BUDGET", int64(100_000_000_000), 86_400_000, "BURST", int64(100_000_000_000))
}

func TestReleaseSettlesCost(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.createWithBudget(1)
		c := f.client()
		var total int64
		wantCharged := func(cost int64) {
			f.Helper()
			f.awaitIdle("s")
			total += cost
			f.wantInfo("s", "cost_total", total)
		}

		c.hold("s").finish()
		wantCharged(1)

		// Without a real cost, the estimate stands.
		c.hold("s", "cost=300").finish()
		wantCharged(300)

		// The last real cost counts.
		c.hold("s", "cost=300").settle(900).settle(100).finish()
		wantCharged(100)

		c.hold("s", "cost=300").settle(0).finish()
		wantCharged(0)

		// Costs can exceed 32 bits.
		c.hold("s", "cost=5000000000").settle(6_000_000_000).finish()
		wantCharged(6_000_000_000)

		// A block that throws settles too.
		c.hold("s", "cost=300").settle(200).send("cancel").want("Canceled")
		wantCharged(200)

		c.start("s", "cost=100000000001").want("ServerError:TOOMANY")
		c.start("s", "cost=0").want("Invalid")
	})
}

func TestSettleAfterReleaseWarns(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		c := f.client()
		name := "settled-late-" + c.id // unique in the log of the shared driver
		holder := c.hold(name, "capacity=1")
		holder.finish()
		holder.settle(100)
		testutil.Until(f, "the library logs a warning", func() bool { return f.driver.stderr.Count(name) > 0 })
	})
}

func TestWaitForBudget(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.do("SEM.CREATE", "s", 5, "BUDGET", 1000, 30*86_400_000, "BURST", 100) // gains no token during the test
		c := f.client()
		holder := c.hold("s", "cost=300")
		waiter := f.enqueue(c, "s", "cost=20", "priority=5000")
		f.wantFields(c.call("info", "s"), "wait_reason=budget budget_available=-200")
		f.wantFields(c.call("holders", "s"), "count=1 cost=300")
		f.wantFields(c.call("waiters", "s"), "count=1 cost=20 priority=5000")

		// The refund pays the debt.
		holder.settle(50).finish()
		waiter.wantPermit().finish()
		f.wantFields(c.call("info", "s"), "wait_reason=none budget_available=30")
	})
}

func TestResentCommandsAreChargedOnce(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.createWithBudget(2)
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.hold("s", "cost=1000").finish() // connects, and leaves a total that a second refund would lower

		network.DropReplies()
		holder := c.start("s", "cost=300")
		f.await("s", "holders", 1)
		network.Break()
		network.Restore()
		holder.wantPermit()
		f.wantInfo("s", "cost_total", 1300)

		network.DropReplies()
		holder.settle(100).send("finish")
		f.awaitIdle("s")
		network.Break()
		network.Restore()
		holder.want("OK")
		f.wantInfo("s", "cost_total", 1100)
	})
}

func TestUnusedGrantCostsNothing(t *testing.T) {
	s := bothBackends
	s.only = func(l library) bool { return l.cancelsWait }
	run(t, s, func(f *fixture) {
		f.createWithBudget(1)
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.call("info", "s") // connects

		// The server grants the request, but the caller gives up before the reply arrives.
		network.DropReplies()
		request := c.start("s", "cost=300")
		f.await("s", "holders", 1)
		request.send("cancel")
		f.client() // the driver handles its commands in order, so it has now seen the cancellation
		network.Shut()
		f.awaitNewConnection(network)
		network.Restore()

		request.wantRejected().want("Canceled")
		f.awaitIdle("s")
		f.wantInfo("s", "cost_total", 0)
	})
}

func TestWorkThatNeverStartedCostsNothing(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.createWithBudget(1)
		f.setCapacity("open", 1)
		f.setCapacity("full", 0)
		c := f.client()
		inside := func(outer *task, name string) *task { return c.start(name, "wait=0", "inside="+outer.id) }

		// A refusal refunds all enclosing permits.
		outer := c.hold("s", "cost=300")
		middle := inside(outer, "open").wantPermit()
		inside(middle, "full").want("NoPermit")
		middle.finish()
		outer.finish()
		f.wantInfo("s", "cost_total", 0)

		// The estimate stands if some work has run.
		outer = c.hold("s", "cost=300")
		inside(outer, "open").wantPermit().finish()
		inside(outer, "full").want("NoPermit")
		outer.finish()
		f.wantInfo("s", "cost_total", 300)

		// A real cost counts in any case.
		outer = c.hold("s", "cost=300")
		inside(outer, "full").want("NoPermit")
		outer.settle(20).finish()
		f.wantInfo("s", "cost_total", 320)

		// The loss of the enclosing permit ends the wait.
		outer = c.hold("open", shortLease)
		inner := f.enqueue(c, "full", "wait=600000", "inside="+outer.id)
		f.revoke("open", outer)
		inner.want("PermitLost")
		outer.wantLost()
	})
}
