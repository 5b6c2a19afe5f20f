package redismode

import (
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestGrantOutlivesItsServer(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 2, redisd.Run(t).URL())
	g := servers[0].dial().Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
	servers[0].Kill()

	c := servers[1].dial()
	if got := c.Acquire("k", "HOLDER", "a"); got.Token != g.Token || !got.Replayed {
		t.Errorf("got %+v, want a replay of %+v", got, g)
	}
	c.Want(nil, "SEM.ACQUIRE", "k", "WAIT", 300)
	c.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
}

func TestLoadSurvivesKilledAndPausedServers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := startServers(t, 3, r.URL())
	l := startLoad(t, servers, loadConfig{capacity: 3, clients: 24, retry: true})
	l.awaitGrants(200)
	servers[2].Kill()
	l.awaitGrants(200)
	servers[1].Pause()
	time.Sleep(4 * time.Second) // long enough to be considered dead
	servers[1].Resume()
	l.awaitGrants(200)
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
	awaitQueue(t, r)
}

func TestRollingRestartLogsNoError(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	var servers []*server
	for range 3 {
		servers = append(servers, &server{Node: testserver.Config{Redis: r.URL(), Routine: true}.Start(t), t: t})
	}

	for _, s := range servers {
		l := startLoad(t, servers, loadConfig{capacity: 3, clients: 12, retry: true}) // its clients do not reconnect
		l.awaitGrants(100)
		s.Restart()
		l.awaitGrants(100)
		l.stop()
	}
}

// No other server has a waiter, so only the reconciler can notice.
func TestUndeliveredGrantOfKilledServerIsRevoked(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL(), "--reconcile-every", "200ms")
	c := startServer(t, r.URL(), "--reconcile-every", "200ms").dial()
	f.server.Kill()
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
	f.server.Kill()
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
		"SIGKILL": func(f *fixture) { f.server.Kill() },
		"SIGTERM": func(f *fixture) {
			f.server.Signal(syscall.SIGTERM)
			f.waiter.WantError("SHUTDOWN")
			f.server.AwaitExit()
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

	f.server.Pause()
	other.dial().Want(1, "SEM.RELEASE", "k", "a")
	g := later.Granted()
	f.server.Resume()

	awaitQueue(t, r, "b")
	later.Want(1, "SEM.RELEASE", "k", "c")
	wantNewerToken(t, f.waiter.Granted(), g.Token)
	awaitPermits(t, r, 0, 1)
}
