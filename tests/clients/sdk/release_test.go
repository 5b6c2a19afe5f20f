//go:build sdk

package sdk

import (
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// cleanupTimeout is how long most libraries wait for a release in progress when they close or exit.
const cleanupTimeout = 5 * time.Second

// releaseDuringOutage checks that work which ends during an outage gives its permits back afterwards. The client has the
// default retry timeout and one address.
func (f *fixture) releaseDuringOutage(begin, end func()) {
	c := f.client("addrs="+f.addrs[0], "retry=10000")
	tasks := c.startMany(20, "s", "capacity=20")
	for _, t := range tasks {
		t.wantPermit()
	}

	begin()
	for _, t := range tasks {
		t.send("finish")
	}
	for _, t := range tasks {
		t.want("OK")
	}
	end()

	f.awaitIdle("s")
}

func TestReleaseOutlastsOutageOfServers(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) { f.releaseDuringOutage(f.nodes.Kill, f.nodes.Start) })
}

func TestReleaseOutlastsOutageOfBackend(t *testing.T) {
	if testing.Short() {
		t.Skip("the outage of the servers covers the libraries")
	}
	run(t, setup{modes: "three redis"}, func(f *fixture) {
		if f.redis != nil {
			f.releaseDuringOutage(f.redis.Kill, func() { f.must(f.redis.Start()) })
		} else {
			f.releaseDuringOutage(f.nodes[1:].Kill, f.nodes.Start)
		}
	})
}

func TestWhichReleasesAreKept(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs="+network.Addr, "retry=2000")
		f.do("SEM.CREATE", "settled", 1, "BUDGET", 1000, 24*time.Hour.Milliseconds(), "BURST", 1000)
		settled := c.hold("settled", "cost=900")
		sender := c.hold("resumed", "capacity=1")
		handle := sender.detach()
		resumed := c.resume(handle).wantPermit()
		f.setCapacity("unseen", 0)
		unseen := f.enqueue(c, "unseen")
		lost := c.hold("lost", "capacity=1", shortLease)

		// The client misses a grant. Another lease runs out only in the client, as if the server's clock stood still.
		network.DropReplies()
		f.setCapacity("unseen", 1)
		f.await("unseen", "grants_waited", 1)
		network.Shut()
		f.do("SEM.RENEW", "lost", lost.holder, "LEASE", time.Hour.Milliseconds())
		unseen.want("Unavailable")
		lost.wantLost()

		// These releases start last, so the client has given up on the others when they return.
		sender.finish()
		resumed.send("finish")
		settled.settle(100).finish()
		resumed.want("OK", "Unavailable") // Go resumes without a block, and so reports the error
		successor := f.client().resume(handle).wantPermit()

		// Even the first request on the new connection comes after the releases.
		network.Restore()
		testutil.Until(f, "the client is connected again", func() bool {
			t := c.start("settled", "cost=800", "wait=0", "failopen=1")
			defer t.finish()
			return t.granted()
		})
		f.awaitIdle("lost")
		f.awaitIdle("unseen")
		f.wantInfo("resumed", "in_use", 1)
		successor.finish()
	})
}

func TestReleaseOutlastsRejectedLogin(t *testing.T) {
	run(t, setup{modes: "one"}.withLogin(t), func(f *fixture) {
		f.setCapacity("s", 1)
		network := f.proxy()
		file := writeFile(f.T, password)
		holder := f.client("addrs="+network.Addr, "retry=2000", "user=app", "passwordfile="+file).hold("s")

		f.must(os.WriteFile(file, []byte(wrongPassword), 0o600))
		network.Break()
		holder.finish()
		f.must(os.WriteFile(file, []byte(password), 0o600))

		f.awaitIdle("s")
	})
}

// pickyServer passes its health checks. It answers the acquires of the semaphore "refused" with CLUSTERDOWN, and grants all
// others. It answers a release with the error that the test has set for its semaphore, or else with 1. It hangs up at a
// release of "fatal".
type pickyServer struct {
	grants unsteadyServer

	mu       sync.Mutex
	errors   map[string]string
	releases map[string]int // by semaphore; includes SEM.CANCEL
}

func newPickyServer() *pickyServer {
	return &pickyServer{
		grants:   unsteadyServer{fails: func(name string, _ int) bool { return name == "refused" }},
		errors:   map[string]string{},
		releases: map[string]int{},
	}
}

func (s *pickyServer) serve(socket net.Conn) {
	defer socket.Close()
	conn := resptest.Over(socket)
	for {
		request, err := conn.Receive(testutil.Timeout)
		if err != nil {
			return
		}
		args := request.([]any)
		reply := s.reply(args)
		if args[0] == "SEM.RELEASE" && args[1] == "fatal" {
			return
		}
		_, _ = io.WriteString(socket, reply)
	}
}

func (s *pickyServer) reply(args []any) string {
	switch args[0] {
	case "SEM.PING":
		return "+PONG\r\n"
	case "SEM.ACQUIRE":
		return s.grants.acquire(args, 0)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	name := args[1].(string)
	s.releases[name]++
	if code := s.errors[name]; code != "" {
		return "-" + code + " no\r\n"
	}
	return ":1\r\n"
}

// answer sets the error code for the releases of a semaphore, and restarts their count.
func (s *pickyServer) answer(name, code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errors[name] = code
	s.releases[name] = 0
}

func (s *pickyServer) count(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.releases[name]
}

func TestKeptReleasesBesideReadyServer(t *testing.T) {
	const stuck = 200 // more than one batch
	run(t, setup{modes: "one"}, func(f *fixture) {
		server := newPickyServer()
		server.answer("stuck", "CLUSTERDOWN")
		server.answer("later", "CLUSTERDOWN")
		server.answer("denied", "NOPERM")
		d := f.ownProcess()
		c := d.newClient(f.T, "addrs="+f.fakeServer(server.serve), "retry=100")
		f.Cleanup(d.kill) // before that of the server, which waits for its connections

		c.hold("denied").finish()
		c.start("refused", "wait=0").want("Unavailable")
		f.finishAll(slices.Concat(c.startMany(stuck, "stuck"), c.startMany(1, "later")))

		// The releases that keep failing go out at most once a second, and do not hold up another.
		start := time.Now()
		server.answer("stuck", "CLUSTERDOWN")
		server.answer("later", "NOPERM")
		testutil.Until(f, "the client repeats its releases", func() bool {
			return server.count("later") > 0 && server.count("stuck") > 2*stuck
		})
		if took := time.Since(start); took < time.Second {
			f.Errorf("the client sent each release twice within %v", took)
		}

		// NOPERM is an answer, and an acquire that got only CLUSTERDOWN has left nothing behind.
		for name, want := range map[string]int{"denied": 1, "later": 1, "refused": 0} {
			if got := server.count(name); got != want {
				f.Errorf("got %d releases of %q, want %d", got, name, want)
			}
		}

		start = time.Now()
		f.must(d.stdin.Close())
		testutil.Until(f, "the process exits", func() bool { return happened(d.exited) })
		if took := time.Since(start); took >= cleanupTimeout {
			f.Errorf("the process took %v to exit, want it not to wait for its releases", took)
		}
	})
}

// A release that gets no reply ends the connection, which all other requests share. A hang-up does that sooner than silence.
func TestKeptReleaseThatEndsItsConnectionBacksOff(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		server := newPickyServer()
		c := f.client("addrs="+f.fakeServer(server.serve), "retry=2000")
		c.hold("fatal").finish()

		// The attempts are due after 0, 0, 1, 5 and 21 seconds.
		server.answer("fatal", "")
		time.Sleep(8 * time.Second)
		if got := server.count("fatal"); got > 5 {
			f.Errorf("got %d attempts, want at most 5", got)
		}

		start := time.Now()
		c.do("close").want("OK")
		if took := time.Since(start); took >= cleanupTimeout {
			f.Errorf("the client took %v to close, want it not to wait for its release", took)
		}
	})
}
