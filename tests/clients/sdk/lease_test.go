//go:build sdk

package sdk

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRenewPastFirstLease(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=1", shortLease)
		waiter := f.enqueue(c, "s", shortLease)
		f.await("s", "oldest_wait_ms", 5000)
		holder.finish()
		waiter.wantPermit().finish() // the wait must not count against its lease
	})
}

// A loss that the server reports ends the work, even with fail_open.
func TestLossByRevocation(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		holder := f.client().hold("s", "capacity=1", "lease=9000", "failopen=1")
		start := time.Now()
		f.revoke("s", holder)
		holder.await("lost", holder.lost)
		if took := time.Since(start); took > 8*time.Second {
			f.Errorf("reported after %v, want it at the first renewal and not at the end of the lease", took)
		}
		holder.wantLost()
	})
}

func TestLossNoticedByRelease(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		c := f.client()
		for _, holder := range []*task{c.hold("s", "capacity=2"), c.hold("s", "failopen=1")} {
			f.revoke("s", holder)
			holder.send("finish").want("PermitLost")
		}
	})
}

// wantLostBecause is like wantLost, and checks that the error names the cause.
func (t *task) wantLostBecause(cause string) {
	t.Helper()
	t.wantLost()
	if !strings.Contains(t.message, cause) {
		t.Errorf("%s: got %q, want the cause %s", t.command, t.message, cause)
	}
}

func TestLossByMaxHold(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		f.do("SEM.CREATE", "s", 1, "MAXHOLD", 4500)
		f.client().hold("s", shortLease, "failopen=1").wantLostBecause("MAXHOLD")
		if got := f.info("s", "renewals"); got > 30 {
			f.Errorf("got %d renewals, which is a busy loop", got)
		}
	})
}

// No renewal is answered, so only the grant can tell the library that the work would have to end without the outage too.
func TestLossByMaxHoldBelowFirstLease(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		f.do("SEM.CREATE", "s", 2, "MAXHOLD", 4500)
		network := f.proxy()
		holder := f.client("addrs="+network.Addr, "retry=1000").hold("s", "permits=2", "failopen=1")
		network.Shut()
		holder.wantLostBecause("MAXHOLD")
	})
}

// The permit stays held while the work stops, and is released afterwards.
func TestLossByLoweredMaxHold(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		holder := f.client().hold("s", "capacity=1", "lease=24000", "failopen=1")
		f.do("SEM.RESIZE", "s", 1, "MAXHOLD", 1)
		holder.wantReportedLost()
		if got := f.info("s", "in_use"); got != 1 {
			f.Errorf("got %d permits in use while the work is running, want 1", got)
		}

		holder.wantLostBecause("MAXHOLD")
		f.await("s", "releases", 1)
	})
}

// shortenLease lowers MAXLEASE below the lease of a holder, and waits until its library has the shorter lease.
func (f *fixture) shortenLease(name string, holder *task) {
	f.Helper()
	const maxLease = 5000
	f.do("SEM.RESIZE", name, 1, "LEASE", maxLease, "MAXLEASE", maxLease)
	f.awaitRenewal(name)
	f.poll(func() error {
		if remaining := holder.inspect().remainingMS; remaining > maxLease {
			return fmt.Errorf("%v ms remain, want at most %d", remaining, maxLease)
		}
		return nil
	})
}

// A short lease is no sign of MAXHOLD, and a lease that ends at MAXHOLD can still be revoked before that.
func TestLossOfShortenedLeaseNamesItsCause(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		c := f.client()
		f.do("SEM.CREATE", "capped", 1, "MAXHOLD", 15_000)
		capped := c.hold("capped")
		f.do("SEM.DELETE", "capped", "FORCE")

		shortened := c.hold("s", "capacity=1", "lease=9000")
		f.shortenLease("s", shortened)
		f.revoke("s", shortened)

		shortened.wantLostBecause("not_held")
		capped.wantLostBecause("deleted")
	})
}

func TestLossBeforeServerExpiresLease(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		network := f.proxy()
		holder := f.client("addrs="+network.Addr).hold("s", "capacity=1", shortLease)
		f.awaitRenewal("s")
		network.Silence()

		// The server is asked first, so a slow machine only widens the margin.
		onServer := time.Duration(f.info("s", "next_expiry_ms")) * time.Millisecond
		expiry := time.Now().Add(onServer)
		if got := time.Duration(holder.inspect().remainingMS) * time.Millisecond; got > onServer-50*time.Millisecond {
			f.Errorf("%v remain in the library and %v on the server, want a margin", got, onServer)
		}
		holder.await("lost", holder.lost)
		if late := time.Since(expiry); late > 2*time.Second {
			f.Errorf("the notification came %v after the lease expired", late)
		}
		holder.wantLost()
	})
}

func TestPausedProcessDoesNoMoreWork(t *testing.T) {
	runAlone(t, commonModes, func(f *fixture) {
		c := f.ownProcess().newClient(f.T)
		lenient := c.hold("other", "capacity=1", shortLease, "failopen=1")
		worker := c.hold("s", "capacity=1", shortLease, "work=1")
		testutil.Until(f, "the work has started", func() bool { return worker.worked.Load() > 0 })

		f.must(c.driver.cmd.Process.Signal(syscall.SIGSTOP))
		successor := f.client().hold("s")
		f.await("other", "expirations", 1)
		resumed := time.Now().UnixMilli()
		f.must(c.driver.cmd.Process.Signal(syscall.SIGCONT))

		worker.want("PermitLost")
		if worker.worked.Load() >= resumed {
			f.Error("check succeeded while another process held the permit")
		}
		successor.finish()

		// The pause must not look like an outage.
		lenient.wantLost()
		c.hold("s", "failopen=1").finish()
	})
}

func TestCloseEndsWaitsAndPermits(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=1")
		waiter := f.enqueue(c, "s", "failopen=1")
		c.do("close").want("OK")
		waiter.wantRejected()
		holder.await("lost", holder.lost)
		if f.info("s", "in_use") != 1 {
			f.Error("close released a permit whose work still runs")
		}
		f.revoke("s", holder)
		holder.wantLost()
	})
}

func TestIdleClientLetsProcessExit(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		c := f.ownProcess().newClient(f.T)
		c.hold("s", "capacity=1").finish()
		c.driver.stdin.Close()
		testutil.Until(f, "the process exits", func() bool { return happened(c.driver.exited) })
		if state := c.driver.cmd.ProcessState; !state.Success() {
			f.Error(state)
		}
	})
}
