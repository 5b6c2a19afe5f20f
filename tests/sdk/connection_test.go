//go:build sdk

package sdk

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/user"
	"github.com/semserver/semserver/tests/proxy"
)

// awaitNewConnection waits until a client connects to the proxy once more.
func (f *fixture) awaitNewConnection(network *proxy.Proxy) {
	f.Helper()
	before := network.Accepted()
	testutil.Until(f, "the client opens a new connection", func() bool { return network.Accepted() > before })
}

func TestOneConnectionCarriesEverything(t *testing.T) {
	runAlone(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.call("create", "s", "capacity=1")
		holder := c.hold("s", shortLease)
		waiters := f.enqueueMany(c, 20, "s")
		c.start("s", "wait=0").want("NoPermit")
		c.call("info", "s")
		c.call("pause", "s", "for=0")

		// This is longer than a health check may take, so a poll must not look like a silent server.
		f.await("s", "oldest_wait_ms", 3500)
		c.call("resize", "s", "capacity=5")
		f.finishAll(append(waiters, holder))
		if got := network.Accepted(); got != 1 {
			f.Errorf("the client opened %d connections, want 1", got)
		}
	})
}

func TestUnansweredAcquiresAreLimited(t *testing.T) {
	runAlone(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.hold("s", "capacity=300", "wait=0").finish()

		network.DropReplies()
		tasks := c.startMany(200, "s", "wait=0")
		f.awaitNewConnection(network) // the client has sent all that it will send on the first one
		if got := f.info("s", "in_use"); got < 2 || got > 128 {
			f.Errorf("the server got %d requests without answering one, want a pipeline of at most 128", got)
		}

		network.Restore()
		f.finishAll(tasks)
	})
}

func TestCancelBeforeSendSendsNothing(t *testing.T) {
	s := commonModes
	s.only = func(l library) bool { return l.cancelsWait }
	run(t, s, func(f *fixture) {
		network := f.proxy()
		network.Shut()
		c := f.client("addrs=" + network.Addr)
		t := c.start("canceled", "capacity=1")
		f.awaitNewConnection(network)
		t.send("cancel").want("Canceled")

		network.Restore()
		c.hold("s", "capacity=1").finish()
		if reply := f.try("SEM.INFO", "canceled"); !user.IsError(reply, "NOSEM") {
			f.Errorf("the canceled request has created its semaphore: %v", reply)
		}
	})
}

// The server passes each handshake, so there is no outage that would end all requests at once.
func TestStalledTriesGiveUpTogether(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		network.HoldAcquires()
		defer network.Restore()
		tasks := f.client("addrs="+network.Addr, "retry=4000").startMany(1000, "s", "wait=0")
		testutil.Until(f, "all requests have ended", func() bool {
			return !slices.ContainsFunc(tasks, func(t *task) bool { return !happened(t.ended) })
		})
		for _, t := range tasks {
			t.want("Unavailable")
		}
	})
}

func TestWaitersDoNotUseUpMaxClients(t *testing.T) {
	runAlone(t, commonModes.with("--max-clients", "100"), func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=1", shortLease)
		waiters := f.enqueueMany(c, 200, "s", "failopen=1")
		f.awaitRenewal("s")
		f.awaitRenewal("s")
		holder.finish()

		f.setCapacity("s", 10)
		f.finishAll(waiters)
	})
}

// fillServers takes all connections that the nodes allow. It returns a function that closes them.
func (f *fixture) fillServers() (free func()) {
	var conns []*user.Client
	for _, addr := range f.nodeAddrs {
		testutil.Until(f, "the server is full", func() bool {
			conn := user.Dial(f, addr)
			conns = append(conns, conn)
			reply, _ := conn.Do("PING")
			return user.IsError(reply, "MAXCLIENTS")
		})
	}
	return func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

func TestFullServerNeverFailsOpen(t *testing.T) {
	run(t, commonHealthyModes.with("--max-clients", "5"), func(f *fixture) {
		f.setCapacity("s", 1) // also connects the operator
		free := f.fillServers()
		patient := f.client().start("s", "failopen=1")

		// One server that is alive is enough, wherever it stands in the list.
		down := f.proxy()
		down.Shut()
		full := f.addrs[0]
		for _, addrs := range []string{full, full + "," + down.Addr, down.Addr + "," + full} {
			c := f.client("addrs="+addrs, "retry=2000")
			start := time.Now()
			c.start("s", "failopen=1").wantRejected().want("Unavailable")
			if took := time.Since(start); took < 1500*time.Millisecond {
				f.Errorf("%s: gave up after %v, want retries for 2s", addrs, took)
			}
			c.start("s", "failopen=1").wantRejected().want("Unavailable")
			c.do("close").want("OK")
		}

		free()
		patient.wantPermit().finish()
	})
}
