package e2e

import (
	"fmt"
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

// startRawJobs creates k with capacity 4, and keeps it so busy that its List is always empty. Each client is between
// BRPOP and ZADD for gap.
func startRawJobs(t *testing.T, r *redisd.Server, servers testserver.Nodes, gap time.Duration) *redismode.Load {
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 4})
	for i := range 8 {
		raw := redismode.DialRaw(t, r)
		l.Loop(fmt.Sprint("raw", i), func(holder string) error {
			if _, err := raw.Do("BRPOP", raw.Permits, 0); err != nil {
				return err
			}
			time.Sleep(gap)
			if _, err := raw.Do("ZADD", "sem:k:holders", "inf", holder); err != nil {
				return err
			}
			time.Sleep(50 * time.Millisecond)
			l.Use(1)
			return raw.Return(holder)
		})
	}
	return l
}

func TestRedisModeReconcileCommandAddsNoPermitBesideBusyRawClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 1, r.URL())
	l := startRawJobs(t, r, servers, 50*time.Millisecond)
	c := servers[0].Dial()
	for range 10 {
		c.Want(0, "SEM.RECONCILE", "k")
		time.Sleep(10 * time.Millisecond)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, 4, 0)
}

func TestRedisModeRepairsABusySemaphoreOnce(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", "400ms")

	// The jobs take their permits atomically. On a busy machine, they would otherwise stall too often for any verdict.
	const take = "if redis.call('RPOP', KEYS[1]) then return redis.call('ZADD', KEYS[2], 'inf', ARGV[1]) end"
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 4})
	for i := range 4 {
		raw := redismode.DialRaw(t, r)
		l.Loop(fmt.Sprint("raw", i), func(holder string) error {
			taken, err := raw.Do("EVAL", take, 2, raw.Permits, "sem:k:holders", holder)
			time.Sleep(20 * time.Millisecond)
			if taken == nil {
				return err
			}
			return raw.Return(holder)
		})
	}
	r.MustDo(t, "BRPOP", "sem:k:permits", 0)

	c := servers[0].Dial()
	c.AwaitInfo("k", "reconciled", 1)
	l.Stop()
	redismode.AwaitPermits(t, r, 4, 0)
}

func TestRedisModeLowerCapacityAppliesToBusyRawClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 1, r.URL(), "--reconcile-every", "100ms")
	l := startRawJobs(t, r, servers, 0)
	c := servers[0].Dial()
	c.AwaitInfo("k", "in_use", 4)

	c.MustDo("SEM.RESIZE", "k", 1)
	testutil.Await(t, func() error {
		for range 20 {
			if held := r.MustDo(t, "ZCARD", "sem:k:holders").(int64); held > 1 {
				return fmt.Errorf("%d permits are held, want 1", held)
			}
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	})
	l.Stop()
	redismode.AwaitPermits(t, r, 1, 0)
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
