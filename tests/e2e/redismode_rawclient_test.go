package e2e

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeCreateAdoptsExistingKeys(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	raw := redismode.DialRaw(t, r)
	raw.Want(2, "RPUSH", raw.Permits, "permit", "permit")
	if err := raw.Take("x", time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := raw.Take("y", time.Hour); err != nil {
		t.Fatal(err)
	}

	c := testserver.StartRedisMode(t, r.URL()).Dial()
	c.Want("OK", "SEM.CREATE", "k", 2)
	if info := c.Info("k"); info["in_use"] != 2 || info["holders"] != 2 || info["available"] != 0 {
		t.Errorf("got %v, want two holders and no free permit", info)
	}
	c.Want(nil, "SEM.ACQUIRE", "k", "WAIT", 100)
	redismode.AwaitPermits(t, r, 0, 2)

	// Either side can release a permit, but only once.
	if err := raw.Return("x"); err != nil {
		t.Fatal(err)
	}
	c.Want(0, "SEM.RELEASE", "k", "x")
	c.Want(1, "SEM.RELEASE", "k", "y")
	if raw.Return("y") == nil {
		t.Error("y was released twice")
	}
	redismode.AwaitPermits(t, r, 2, 0)
}

func TestRedisModeRawReleaseWakesWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	s, raw := testserver.StartRedisMode(t, r.URL()), redismode.DialRaw(t, r)
	s.Dial().Want("OK", "SEM.CREATE", "k", 1)
	testutil.Within(t, time.Second, func() time.Duration {
		if err := raw.Take("raw", time.Hour); err != nil {
			t.Fatal(err)
		}
		waiter := redismode.Enqueue(t, s, "a")
		if err := raw.Return("raw"); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		waiter.Granted()
		waiter.Want(1, "SEM.RELEASE", "k", "a")
		return time.Since(start)
	})
}

func TestRedisModeRawClientsAndWaitersDoNotStarve(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		servers, rawClients int
		load                redismode.LoadConfig
	}{
		"one permit":             {2, 2, redismode.LoadConfig{Capacity: 1, Clients: 4}},
		"immediate release":      {2, 2, redismode.LoadConfig{Capacity: 1, Clients: 4, NoPause: true}},
		"many clients":           {1, 10, redismode.LoadConfig{Capacity: 3, Clients: 10}},
		"two permits per waiter": {1, 3, redismode.LoadConfig{Capacity: 3, Clients: 3, Permits: 2, NoPause: true}},
		"single waiter":          {1, 3, redismode.LoadConfig{Capacity: 1, Clients: 1, NoPause: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			l := redismode.StartLoad(t, redismode.StartServers(t, tc.servers, r.URL()), tc.load)
			l.AddRawClients(r, tc.rawClients)
			// This is more grants than a server could make in time by polling twice a second.
			for range 2 {
				l.AwaitRawGrants(20)
				l.AwaitGrants(100)
			}
			l.Stop()
			redismode.AwaitPermits(t, r, l.Capacity, 0)
		})
	}
}

func TestRedisModeExpiredRawLeaseGoesToWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "1h").Dial()
	c.Want("OK", "SEM.CREATE", "k", 1)
	if err := redismode.DialRaw(t, r).Take("raw", 200*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	c.Acquire("k", "WAIT", redismode.Forever)
	c.Want(0, "SEM.RELEASE", "k", "raw")
	redismode.AwaitPermits(t, r, 0, 1)
}

func TestRedisModeReconcileCommandAsksForTheCapacityOfRawKeys(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "1h").Dial()
	r.MustDo(t, "RPUSH", "sem:k:permits", "1", "1")

	c.Want("NOSEM no such semaphore; add CAPACITY to adopt one that was created directly in Redis", "SEM.RECONCILE", "k")
	c.Want(1, "SEM.RECONCILE", "k", "CAPACITY", 3)
}

func TestRedisModeReconcileCommandRefillsTheList(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		damage   []any
		restored int
	}{
		"leaked permit": {[]any{"RPOP", "sem:k:permits"}, 1},
		"deleted List":  {[]any{"DEL", "sem:k:permits"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "1h").Dial()
			g := c.Acquire("k", "CAPACITY", 3, "HOLDER", "a", "LEASE", redismode.Forever)
			r.MustDo(t, tc.damage...)

			c.Want(tc.restored, "SEM.RECONCILE", "k")
			c.Want(0, "SEM.RECONCILE", "k")
			redismode.AwaitPermits(t, r, 2, 1)
			c.Want(1, "SEM.CHECK", "k", "a", g.Token)
			c.Acquire("k", "HOLDER", "b", "PERMITS", 2)
			c.Want(nil, "SEM.ACQUIRE", "k")
			c.Want(1, "SEM.RELEASE", "k", "a")
			c.Want(1, "SEM.RELEASE", "k", "b")
			redismode.AwaitPermits(t, r, 3, 0)
		})
	}
}
