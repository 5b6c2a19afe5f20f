//go:build sdk

package sdk

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/proxy"
)

// survive checks that a holder and a waiter carry on after a fault.
func (f *fixture) survive(fault func()) {
	c := f.client()
	holder, waiter := c.hold("s", "capacity=1", "lease=18000"), f.enqueue(c, "s", "failopen=1")
	fault()
	f.awaitRenewal("s")
	holder.finish()
	waiter.wantPermit().finish()
	if f.info("s", "expirations") > 0 {
		f.Error("the permit expired, want it released")
	}
}

func TestServerRestart(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		f.survive(func() {
			f.must(f.nodes[0].Stop())
			f.must(f.restart())
		})
	})
}

func TestAllServersKilled(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		f.survive(func() {
			for _, n := range f.nodes {
				n.Kill()
			}
			f.must(f.restart())
		})
	})
}

func TestLeaderKilled(t *testing.T) {
	run(t, threeNodes, func(f *fixture) {
		f.setLeader("n0")
		f.survive(f.nodes[0].Kill)
	})
}

func TestFrozenServerKeepsPosition(t *testing.T) {
	run(t, servers{modes: "three", flags: []string{"--waiter-grace", "10s"}}, func(f *fixture) {
		f.setLeader("n2")
		var later *task
		f.survive(func() {
			later = f.enqueue(f.client("addrs="+f.addrs[2]), "s")
			f.must(f.nodes[0].Process.Signal(syscall.SIGSTOP))
			f.poll(func() error {
				if f.stat(1, "blocked_clients")+f.stat(2, "blocked_clients") < 2 {
					return errors.New("the first waiter has not moved to another server")
				}
				return nil
			})
		})
		later.wantPermit().finish()
	})
}

func TestRenewalSkipsSilentServers(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		first, second := f.proxy(), f.proxy()
		holder := f.client("addrs="+first.Addr+","+second.Addr+","+f.addrs[0]).hold("s", "capacity=1", shortLease)
		f.awaitRenewal("s")
		first.Silence()
		second.Silence()
		f.awaitRenewal("s")
		holder.finish()
	})
}

// loseGrant returns a task whose grant was dropped by the proxy. A second permit is free.
func (f *fixture) loseGrant(network *proxy.Proxy) *task {
	f.setCapacity("s", 0)
	waiter := f.enqueue(f.client("addrs="+network.Addr+","+f.addrs[0]), "s")
	network.DropReplies()
	f.setCapacity("s", 2)
	f.await("s", "in_use", 1)
	return waiter
}

func TestLostReplyTakesNothingTwice(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		network := f.proxy()
		waiter := f.loseGrant(network)
		network.Shut()
		waiter.wantPermit()
		only(f, f.admin.Holders(f.Context(), "s"))
		waiter.finish()
	})
}

func TestCancelAfterLostReply(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		f.loseGrant(f.proxy()).send("cancel").want("Canceled")
	})
}

func TestCancelOvertakesRequest(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.hold("s", "capacity=1").finish() // learns --max-wait, so that the next attempt is granted
		network.HoldAcquires()
		waiter := c.start("s")
		testutil.Until(f, "the proxy holds the request", func() bool { return network.Held() > 0 })
		waiter.send("cancel")
		time.Sleep(300 * time.Millisecond) // for the library's cleanup, which the server receives first
		network.Restore()
		waiter.want("Canceled")
		f.await("s", "grants_immediate", 2)
	})
}

// outage checks a client during and after a time in which its only server cannot serve.
func (f *fixture) outage(addr string, begin, end func()) {
	const retry = 3 * time.Second
	f.setCapacity("s", 0)
	c := f.client("addrs="+addr, "retry=3000")
	strict, lenient := f.enqueue(c, "s"), f.enqueue(c, "s", "failopen=1")

	start := time.Now()
	begin()
	strict.want("Unavailable")
	if took := time.Since(start); took < retry*9/10 || !strings.Contains(strict.message, addr) {
		f.Errorf("got %q after %v, want the server's address after %v", strict.message, took, retry)
	}
	lenient.wantFailOpen()

	start = time.Now()
	for range 5 {
		c.start("s").want("Unavailable")
		c.start("s", "failopen=1").wantFailOpen()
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

func TestOutageOfServer(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		f.outage(f.addrs[0], f.nodes[0].Kill, func() { f.must(f.restart()) })
	})
}

func TestOutageOfNetwork(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		network := f.proxy()
		f.outage(network.Addr, network.Silence, network.Restore)
	})
}

func TestOutageOfQuorum(t *testing.T) {
	run(t, threeNodes, func(f *fixture) {
		f.outage(f.addrs[0], func() { f.nodes[1].Kill(); f.nodes[2].Kill() }, func() { f.must(f.restart()) })
	})
}

func TestOutageOfRedis(t *testing.T) {
	run(t, servers{modes: "redis"}, func(f *fixture) {
		f.outage(f.addrs[0], f.redis.Kill, func() { f.must(f.redis.Start()) })
	})
}
