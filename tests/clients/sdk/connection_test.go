//go:build sdk

package sdk

import (
	"bytes"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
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

// leaderless is a listener whose connections turn the next replies to SEM.PING into CLUSTERDOWN.
type leaderless struct {
	net.Listener
	failures atomic.Int64 // how many replies are still to be replaced, if above 0
}

func (l *leaderless) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return leaderlessConn{Conn: conn, listener: l}, nil
}

type leaderlessConn struct {
	net.Conn
	listener *leaderless
}

func (c leaderlessConn) Write(replies []byte) (int, error) {
	pong := []byte("+PONG\r\n")
	if !bytes.Contains(replies, pong) {
		return c.Conn.Write(replies)
	}
	if left := c.listener.failures.Add(-1); left < 0 {
		return c.Conn.Write(replies)
	}
	_, err := c.Conn.Write(bytes.Replace(replies, pong, []byte("-CLUSTERDOWN no leader\r\n"), 1))
	return len(replies), err
}

// Every election causes one CLUSTERDOWN, which must not make all clients resend all their waits.
func TestSecondClusterDownEndsConnection(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 0)
		server := &leaderless{Listener: f.listen("tcp", "127.0.0.1:0")}
		network := f.serve(server, f.addrs[0])
		waiter := f.enqueue(f.client("addrs="+network.Addr), "s")
		failHealthChecks := func(n int64) {
			server.failures.Store(n)
			testutil.Until(f, "a health check succeeds again", func() bool { return server.failures.Load() < 0 })
		}

		failHealthChecks(1)
		failHealthChecks(1)
		if got := network.Accepted(); got != 1 {
			f.Errorf("got %d connections after single failures, want 1", got)
		}
		failHealthChecks(2)
		if got := network.Accepted(); got != 2 {
			f.Errorf("got %d connections after two failures in a row, want 2", got)
		}

		f.setCapacity("s", 1)
		waiter.wantPermit().finish()
	})
}

func TestOwnPauseIsNotSilence(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		d := f.ownProcess("SEMSERVER_ADDR=" + network.Addr)
		waiter := f.enqueue(d.newClient(f.T), "s")

		// A reply is due when the process stops. It arrives at once, and lies unread for longer than the timeout.
		network.Silence()
		testutil.Until(f, "the proxy holds a command or its reply", func() bool { return network.Held() > 0 })
		f.must(d.cmd.Process.Signal(syscall.SIGSTOP))
		network.Restore()
		time.Sleep(3 * time.Second)
		f.must(d.cmd.Process.Signal(syscall.SIGCONT))

		f.setCapacity("s", 1)
		waiter.wantPermit().finish()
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
		if reply := f.try("SEM.INFO", "canceled"); !resptest.IsError(reply, "NOSEM") {
			f.Errorf("the canceled request has created its semaphore: %v", reply)
		}
	})
}

// The server passes each handshake, so there is no outage that would end all requests at once.
func TestStalledTriesGiveUpTogether(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		network.Hold("SEM.ACQUIRE")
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
	var conns []*resptest.Client
	for _, addr := range f.nodes.Addrs() {
		testutil.Until(f, "the server is full", func() bool {
			conn := resptest.NewClient(f, addr)
			conns = append(conns, conn)
			reply, _ := conn.Do("PING")
			return resptest.IsError(reply, "MAXCLIENTS")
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
