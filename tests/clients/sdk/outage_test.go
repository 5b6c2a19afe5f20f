//go:build sdk

package sdk

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// outage checks a client during and after a time in which its only address cannot serve.
func (f *fixture) outage(addr string, begin, end func()) {
	const retry = 3 * time.Second
	f.setCapacity("s", 0)
	c := f.client("addrs="+addr, "retry=3000")
	strict := f.enqueue(c, "s")
	lenient := f.enqueue(c, "s", "failopen=1")

	start := time.Now()
	begin()
	strict.want("Unavailable")
	if took := time.Since(start); took < retry*9/10 || !strings.Contains(strict.message, addr) {
		f.Errorf("got %q after %v, want the server's address after %v", strict.message, took, retry)
	}
	lenient.wantFailOpen().finish()

	start = time.Now()
	for range 5 {
		c.start("s").want("Unavailable")
		c.start("s", "failopen=1").wantFailOpen().finish()
	}
	if took := time.Since(start); took > 3*retry {
		f.Errorf("10 requests took %v, want them to fail without waiting for a timeout", took)
	}

	end()
	testutil.Until(f, "the client gets permits again", func() bool {
		t := c.start("free", "capacity=1", "failopen=1")
		defer t.finish()
		return t.granted()
	})
}

func TestOutageOfServers(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		f.outage(f.addrs[0], f.nodes.Kill, f.nodes.Start)
	})
}

func TestOutageOfNetwork(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		f.outage(network.Addr, network.Silence, network.Restore)
	})
}

func TestOutageOfQuorum(t *testing.T) {
	run(t, setup{modes: "three balancer"}, func(f *fixture) {
		loseQuorum := func() {
			f.nodes[1].Kill()
			f.nodes[2].Kill()
		}
		f.outage(f.addrs[0], loseQuorum, f.nodes.Start)
	})
}

func TestOutageOfRedis(t *testing.T) {
	run(t, setup{modes: "redis"}, func(f *fixture) {
		f.outage(f.addrs[0], f.redis.Kill, func() { f.must(f.redis.Start()) })
	})
}

func TestOutageOfRedisWrites(t *testing.T) {
	run(t, setup{modes: "redis"}, func(f *fixture) {
		requireReplicas := func(n int) {
			_, err := f.redis.Do("CONFIG", "SET", "min-replicas-to-write", n)
			f.must(err)
		}
		f.outage(f.addrs[0], func() { requireReplicas(1) }, func() { requireReplicas(0) })
	})
}

// clientInOutage returns a client that has declared an outage, and the proxy whose Restore ends it.
func (f *fixture) clientInOutage() (*sdkClient, *proxy.Proxy) {
	network := f.proxy()
	network.Shut()
	c := f.client("addrs="+network.Addr, "retry=2000")
	c.start("s").want("Unavailable")
	return c, network
}

// wantLimitReached checks that one more request cannot run without a permit. It takes long enough for the requests
// before it to reach the library.
func wantLimitReached(c *sdkClient, name, limit string) {
	c.t.Helper()
	c.start(name, "failopen=1", limit, "wait=300").wantRejected().want("Unavailable")
}

func TestFailOpenLimit(t *testing.T) {
	const limit = "failopenlimit=2"
	run(t, commonHealthyModes, func(f *fixture) {
		f.setCapacity("s", 1)
		c, network := f.clientInOutage()
		first := c.start("s", "failopen=1", limit).wantFailOpen()
		second := c.start("s", "failopen=1", limit).wantFailOpen()
		c.start("other", "failopen=1", limit).wantFailOpen().finish() // each semaphore has its own count
		startOverLimit := func() *task {
			t := c.start("s", "failopen=1", limit)
			wantLimitReached(c, "s", limit)
			if happened(t.entered) {
				f.Fatal("a request over the limit has started")
			}
			return t
		}

		// A task that ends, in whatever way, makes room for a request that is still retrying.
		third := startOverLimit()
		first.finish()
		third.wantFailOpen()
		fourth := startOverLimit()
		second.send("cancel").want("Canceled")
		fourth.wantFailOpen()

		// The last request gets a real permit, although the limit is still reached.
		last := startOverLimit()
		network.Restore()
		last.wantPermit().finish()
		third.finish()
		fourth.finish()
	})
}

// All waiters learn of an outage at the same moment.
func TestFailOpenLimitHoldsBackWaiters(t *testing.T) {
	const limit = "failopenlimit=3"
	run(t, commonHealthyModes, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		c := f.client("addrs="+network.Addr, "retry=3000")
		tasks := f.enqueueMany(c, 40, "s", "failopen=1", limit)
		running := func() []*task {
			return slices.DeleteFunc(slices.Clone(tasks), func(t *task) bool { return !happened(t.entered) })
		}

		network.Shut()
		testutil.Until(f, "three tasks run", func() bool { return len(running()) >= 3 })
		wantLimitReached(c, "s", limit)
		unguarded := running()
		if len(unguarded) != 3 {
			f.Fatalf("%d tasks run without a permit, want 3", len(unguarded))
		}

		network.Restore()
		f.setCapacity("s", 40)
		f.finishAll(slices.DeleteFunc(tasks, func(t *task) bool { return slices.Contains(unguarded, t) }))
		for _, t := range unguarded {
			t.wantFailOpen().finish()
		}
	})
}

func TestFailOpenDelaySpreadsStarts(t *testing.T) {
	const delay = 4 * time.Second
	run(t, setup{modes: "one"}, func(f *fixture) {
		c, _ := f.clientInOutage()
		start := time.Now()
		var delays []time.Duration
		for _, t := range c.startMany(30, "s", "failopen=1", "failopendelay=4000", "wait=0") {
			t.wantFailOpen().finish()
			delays = append(delays, t.enteredAt.Sub(start))
		}

		// The chance that 30 uniform delays fall into one quarter of their range is below 1e-15.
		first := slices.Min(delays)
		last := slices.Max(delays)
		if last-first < delay/4 || last > 2*delay {
			f.Errorf("the tasks started after %v to %v, want them spread over %v", first, last, delay)
		}
	})
}

func TestFailOpenDelayEndsWithOutage(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		c, network := f.clientInOutage()
		delayed := c.start("s", "capacity=1", "failopen=1", "failopendelay=1728000000") // 20 days
		f.awaitNewConnection(network)

		// A request does not count toward the limit during its delay.
		c.start("s", "failopen=1", "failopenlimit=1", "wait=0").wantFailOpen().finish()

		network.Restore()
		delayed.wantPermit().finish()
	})
}

func TestFailOpenBoundsAreChecked(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		c := f.client()
		for _, options := range []string{
			"failopenlimit=1",
			"failopendelay=1000",
			"failopen=1 failopenlimit=-1",
			"failopen=1 failopendelay=-1000",
		} {
			c.start("s", strings.Fields("capacity=1 "+options)...).wantRejected().want("Invalid")
		}
	})
}

// wantWorkContinues leaves the block of a permit that has run out, and checks that the library let the work go on.
func (t *task) wantWorkContinues() {
	t.Helper()
	t.finish()
	if happened(t.interrupted) {
		t.Error("the library canceled the work")
	}
}

func TestFailOpenWorkOutlastsPermit(t *testing.T) {
	const limit = "failopenlimit=1"
	run(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs="+network.Addr, "retry=3000")
		name := "outlasting-" + c.id // unique in the log of the shared driver
		lenient := c.hold(name, "capacity=1", shortLease, "failopen=1", limit)
		strict := c.hold("s", "capacity=1", shortLease)

		network.Shut()
		strict.wantLost()
		lenient.wantReportedLost()
		testutil.Until(f, "the library logs a warning", func() bool { return f.driver.stderr.Count(name) > 0 })

		// The work now runs without a permit, so it counts toward the limit.
		wantLimitReached(c, name, limit)
		lenient.wantWorkContinues()
		c.start(name, "failopen=1", limit).wantFailOpen().finish()
	})
}

// A lease that MAXLEASE has shortened could have been renewed, so the outage is the only cause of the loss.
func TestFailOpenWorkOutlastsShortenedLease(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		network := f.proxy()
		holder := f.client("addrs="+network.Addr, "retry=1000").hold("s", "capacity=1", "lease=9000", "failopen=1")
		f.shortenLease("s", holder)
		network.Shut()
		holder.wantReportedLost()
		holder.wantWorkContinues()
	})
}

// The lease is shorter than the retry timeout, so it runs out before the client declares an outage.
func TestFailOpenWorkOutlastsSilentServer(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		holder := f.client("addrs="+network.Addr).hold("s", "capacity=1", "lease=6000", "failopen=1")
		network.Silence()
		holder.wantReportedLost()
		network.Restore()
		holder.wantWorkContinues()
	})
}
