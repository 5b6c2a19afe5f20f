package redismode

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
)

func TestCreateAdoptsExistingKeys(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	raw := dialRaw(t, r)
	raw.Want(2, "RPUSH", raw.permits, "permit", "permit")
	must(t, raw.acquire("x", time.Hour))
	must(t, raw.acquire("y", time.Hour))

	c := startServer(t, r.URL()).dial()
	c.Want("OK", "SEM.CREATE", "k", 2)
	if info := c.Info("k"); info["in_use"] != 2 || info["holders"] != 2 || info["available"] != 0 {
		t.Errorf("got %v, want two holders and no free permit", info)
	}
	c.Want(nil, "SEM.ACQUIRE", "k", "WAIT", 100)
	awaitPermits(t, r, 0, 2)

	// Either side can release a permit, but only once.
	must(t, raw.release("x"))
	c.Want(0, "SEM.RELEASE", "k", "x")
	c.Want(1, "SEM.RELEASE", "k", "y")
	if raw.release("y") == nil {
		t.Error("y was released twice")
	}
	awaitPermits(t, r, 2, 0)
}

func TestRawReleaseWakesWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	s, raw := startServer(t, r.URL()), dialRaw(t, r)
	s.dial().Want("OK", "SEM.CREATE", "k", 1)
	eventuallyWithin(t, time.Second, func() time.Duration {
		must(t, raw.acquire("raw", time.Hour))
		waiter := s.enqueue("a")
		must(t, raw.release("raw"))
		start := time.Now()
		waiter.Granted()
		waiter.Want(1, "SEM.RELEASE", "k", "a")
		return time.Since(start)
	})
}

func TestRawClientsAndWaitersDoNotStarve(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		servers, rawClients int
		load                loadConfig
	}{
		"one permit":             {2, 2, loadConfig{capacity: 1, clients: 4}},
		"immediate release":      {2, 2, loadConfig{capacity: 1, clients: 4, noPause: true}},
		"many clients":           {1, 10, loadConfig{capacity: 3, clients: 10}},
		"two permits per waiter": {1, 3, loadConfig{capacity: 3, clients: 3, permits: 2, noPause: true}},
		"single waiter":          {1, 3, loadConfig{capacity: 1, clients: 1, noPause: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			l := startLoad(t, startServers(t, tc.servers, r.URL()), tc.load)
			l.addRawClients(r, tc.rawClients)
			// This is more grants than a server could make in time by polling twice a second.
			for range 2 {
				l.awaitIncrease(&l.rawGrants, 20)
				l.awaitGrants(100)
			}
			l.stop()
			t.Logf("%d grants to waiters, %d to raw clients", l.grants.Load(), l.rawGrants.Load())
			awaitPermits(t, r, l.capacity, 0)
		})
	}
}
