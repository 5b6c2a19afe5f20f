package redismode

import (
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil/redisd"
)

func TestGrantOutlivesItsServer(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 2, redisd.Run(t).URL())
	g := servers[0].dial().Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
	servers[0].kill()

	c := servers[1].dial()
	if got := c.Acquire("k", "HOLDER", "a"); got.Token != g.Token || !got.Replayed {
		t.Errorf("got %+v, want a replay of %+v", got, g)
	}
	c.Want(nil, "SEM.ACQUIRE", "k", "WAIT", 300)
	c.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
}

// pause sends SIGSTOP, and returns a function that sends SIGCONT.
func (s *server) pause() (resume func()) {
	s.t.Helper()
	must(s.t, s.Process.Signal(syscall.SIGSTOP))
	resume = func() { _ = s.Process.Signal(syscall.SIGCONT) }
	s.t.Cleanup(resume)
	_, err := syscall.Wait4(s.Process.Pid, nil, syscall.WUNTRACED, nil) // signals are asynchronous
	must(s.t, err)
	return resume
}

func TestLoadSurvivesKilledAndPausedServers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := startServers(t, 3, r.URL())
	l := startLoad(t, servers, loadConfig{capacity: 3, clients: 24, retry: true})
	l.awaitGrants(200)
	servers[2].kill()
	l.awaitGrants(200)
	resume := servers[1].pause()
	time.Sleep(4 * time.Second) // long enough to be considered dead
	resume()
	l.awaitGrants(200)
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
	awaitQueue(t, r)
}

// No other server has a waiter, so only the reconciler can notice.
func TestUndeliveredGrantOfKilledServerIsRevoked(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL(), "--reconcile-every", "200ms")
	c := startServer(t, r.URL(), "--reconcile-every", "200ms").dial()
	f.server.kill()
	c.Want(1, "SEM.RELEASE", "k", "a")
	awaitPermits(t, r, 1, 0)
	awaitQueue(t, r)
}

func TestUndeliveredGrantCanBeClaimedAtAnotherServer(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL())
	f.server.enqueue("abandoned")
	other := startServer(t, r.URL())
	c := other.dial()
	f.server.kill()
	c.Want(1, "SEM.RELEASE", "k", "a")
	g := c.Acquire("k", "HOLDER", "b", "WAIT", forever, "LEASE", forever)

	next := other.enqueue("next")
	awaitQueue(t, r, "next") // the killed server has timed out
	c.Want(1, "SEM.RELEASE", "k", "b", "TOKEN", g.Token)
	next.Granted()
	awaitPermits(t, r, 0, 1)
}

func TestWaiterKeepsPositionAtAnotherServer(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*fixture){
		"SIGKILL": func(f *fixture) { f.server.kill() },
		"SIGTERM": func(f *fixture) {
			must(f.t, f.server.Process.Signal(syscall.SIGTERM))
			f.waiter.WantError("SHUTDOWN")
			<-f.server.Exited()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			f := newFixture(t, r.URL())
			other := startServer(t, r.URL())
			later := other.enqueue("c")
			stop(f)
			awaitQueue(t, r, "c")

			f.holder, f.waiter = other.dial(), other.enqueue("b")
			awaitQueue(t, r, "b", "c")
			f.handOver()
			later.Granted()
			awaitPermits(t, r, 0, 1)
		})
	}
}

func TestPausedServerLosesGrantAndRequeuesWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL())
	other := startServer(t, r.URL())
	later := other.enqueue("c")

	resume := f.server.pause()
	other.dial().Want(1, "SEM.RELEASE", "k", "a")
	g := later.Granted()
	resume()

	awaitQueue(t, r, "b")
	later.Want(1, "SEM.RELEASE", "k", "c")
	wantNewerToken(t, f.waiter.Granted(), g.Token)
	awaitPermits(t, r, 0, 1)
}
