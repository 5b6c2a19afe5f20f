//go:build sdk

package sdk

import (
	"slices"
	"strings"
	"testing"
)

// handOver detaches the permit of a task, leaves its block, and returns the handle.
func (t *task) handOver() string {
	t.Helper()
	handle := t.detach()
	t.finish()
	return handle
}

// wantGrantOf checks that a task runs under the same grant as an earlier one.
func (t *task) wantGrantOf(earlier *task) *task {
	t.Helper()
	t.wantPermit()
	if t.holder != earlier.holder || t.token != earlier.token || t.slot != earlier.slot || t.slots != earlier.slots {
		t.Errorf("%s has the grant %s %d %d %s, want %s %d %d %s", t.driver.name,
			t.holder, t.token, t.slot, t.slots, earlier.holder, earlier.token, earlier.slot, earlier.slots)
	}
	return t
}

// clientOf is like client, in the process of another driver.
func (f *fixture) clientOf(d *driver) *sdkClient {
	other := *f
	other.driver = d
	return other.client()
}

// Each library acquires once, and the permit then passes through the selected ones in turn. The last one releases it.
func TestHandleWorksInEveryLibrary(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		// The name needs escapes, and the slots have a gap.
		const name = "tenant:ü+%41/*~"
		f.do("SEM.CREATE", name, 4)
		f.acquire(name, "first")
		f.acquire(name, "second")
		f.do("SEM.RELEASE", name, "first")

		first := f.client().hold(name, "permits=3")
		current := first
		i := slices.Index(drivers, f.driver) + 1
		for _, d := range slices.Concat(drivers[i:], drivers[:i]) {
			current = f.clientOf(d).resume(current.handOver()).wantGrantOf(first)
		}

		f.wantInfo(name, "in_use", 4)
		current.finish()
		f.wantInfo(name, "in_use", 1)
		f.do("SEM.RELEASE", name, "second")
	})
}

func TestAcquireInPythonResumeInJavaReleaseInTypeScript(t *testing.T) {
	byName := map[string]*driver{}
	for _, d := range drivers {
		byName[d.name] = d
	}
	if byName["python"] == nil || byName["java"] == nil || byName["typescript"] == nil {
		t.Skip("DRIVERS leaves out one of the three")
	}

	s := setup{modes: "three"}
	s.only = func(l library) bool { return slices.Equal(l.command, byName["python"].command) }
	run(t, s, func(f *fixture) {
		f.createWithBudget(1)
		python := f.client().hold("s", "cost=300", shortLease)
		waiter := f.enqueue(f.client(), "s")

		// Java keeps the permit for longer than one lease.
		java := f.clientOf(byName["java"]).resume(python.handOver()).wantGrantOf(python)
		f.await("s", "renewals", f.info("s", "renewals")+4)

		typescript := f.clientOf(byName["typescript"]).resume(java.handOver()).wantGrantOf(python)
		f.wantInfo("s", "waiters", 1)
		typescript.settle(100).finish()

		waiter.wantPermit().finish()
		f.wantInfo("s", "expirations", 0)
		f.wantInfo("s", "cost_total", 100+1)
	})
}

func TestDetachedPermitExpires(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=1", shortLease)
		handle := holder.detach()
		f.await("s", "expirations", 1)

		// The permit is no longer this task's, so its end is no loss.
		if again := holder.detach(); again != "-" {
			f.Errorf("got the second handle %s, want an error", again)
		}
		holder.finish()

		// The permit is free, but a resume must not acquire it.
		c.resume(handle).wantRejected().want("PermitLost")
		f.wantInfo("s", "in_use", 0)

		// A later grant of the same holder has another token.
		f.acquire("s", holder.holder)
		c.resume(handle).wantRejected().want("PermitLost")
		f.revoke("s", holder)
	})
}

func TestResumedPermitCanBeLost(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		c := f.client()
		resumed := c.resume(c.hold("s", "capacity=1", shortLease).handOver()).wantPermit()
		f.revoke("s", resumed)
		resumed.wantReportedLost()
		if handle := resumed.detach(); handle != "-" {
			f.Errorf("got the handle %s for a lost permit, want an error", handle)
		}
		resumed.send("finish").want("PermitLost")
	})
}

func TestFailedResumeLeavesPermit(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		c := f.client()
		handle := c.hold("s", "capacity=1").handOver()

		dead := f.proxy()
		dead.Shut()
		f.client("addrs="+dead.Addr, "retry=100").resume(handle).wantRejected().want("Unavailable")

		withoutSlots := handle[:strings.LastIndex(handle, ":")]
		for _, invalid := range []string{"s", withoutSlots, handle + ",", "semserver:s:%zz:1:0-0", "semserver:s:h:-1:0-0"} {
			c.resume(invalid).wantRejected().want("Invalid")
		}
		c.resume(handle).wantPermit().finish()
	})
}

// A producer that fails open must be able to queue its job. The job then runs without a permit too.
func TestHandleOfWorkWithoutPermit(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		dead := f.proxy()
		dead.Shut()
		c := f.client("addrs="+dead.Addr, "retry=100")

		// The second round starts only if the first has left room under the limit.
		for range 2 {
			handle := c.start("s", "failopen=1", "failopenlimit=1").wantFailOpen().handOver()
			c.resume(handle).wantFailOpen().finish()
		}
	})
}
