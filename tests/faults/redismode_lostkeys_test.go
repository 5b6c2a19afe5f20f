package faults

import (
	"errors"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeScriptFlushIsInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := redismode.StartLoad(t, redismode.StartServers(t, 2, r.URL()), redismode.LoadConfig{Capacity: 2, Clients: 6})
	for range 10 {
		r.MustDo(t, "FUNCTION", "FLUSH")
		l.AwaitGrants(10)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
}

func TestRedisModeReconcilerFindsDeletedPublicKeys(t *testing.T) {
	t.Parallel()
	for key, message := range map[string]string{"permits": "restored missing permits", "holders": "Redis has lost a key"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			s := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", "200ms")
			c := s.Dial()
			g := c.Acquire("k", "CAPACITY", 3, "HOLDER", "a", "LEASE", forever)
			redismode.DialRaw(t, r).Want(1, "DEL", "sem:k:"+key)

			wantLogged(t, s, message)
			redismode.AwaitPermits(t, r, 2, 1)
			c.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
			c.Acquire("k", "PERMITS", 3)
		})
	}
}

func TestRedisModeRecoversFromDeletedKeysUnderLoad(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	// With two servers, a grant could be lost on its way to the other one, and the recovery would wait for its long lease.
	servers := redismode.StartServers(t, 1, r.URL())
	c := servers[0].Dial()
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 4, Clients: 3})

	for _, key := range []string{"holders", "grants", "slots"} {
		// This holder never releases, so the recovery has to wait for its lease.
		const leaseMillis = 1000
		var held resptest.Grant
		testutil.Await(t, func() error {
			held = c.Acquire("k", "HOLDER", key, "LEASE", leaseMillis, "WAIT", forever)
			if r.MustDo(t, "DEL", "sem:k:"+key) == int64(0) {
				c.MustDo("SEM.RELEASE", "k", key)
				return errors.New("the key does not exist at the moment")
			}
			return nil
		})
		c.Want(0, "SEM.RENEW", "k", key, "TOKEN", held.Token)

		l.AwaitGrants(100)
		if got := c.Info("k")["recovery_ms"]; got != 0 {
			t.Errorf("grants have resumed after the loss of %s, but recovery_ms is %d", key, got)
		}
		if score := r.MustDo(t, "ZSCORE", "sem:k:holders", key); score != nil {
			t.Errorf("grants have resumed after the loss of %s, but a lease of that moment lasts until %v", key, score)
		}
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
}

func TestRedisModeRecoveryNamesTheWayOut(t *testing.T) {
	t.Parallel()
	for name, lease := range map[string][]any{"an hour": {"LEASE", 3_600_000}, "PERSIST": {"PERSIST"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			s := testserver.StartRedisMode(t, r.URL())
			c := s.Dial()
			g := c.Acquire(append([]any{"k", "CAPACITY", 2, "HOLDER", "a"}, lease...)...)
			r.MustDo(t, "DEL", "sem:k:grants")

			c.Want(0, "SEM.RELEASE", "k", "a", "TOKEN", g.Token) // nothing is left to check the token against
			c.Want(nil, "SEM.ACQUIRE", "k")
			if got := c.Info("k")["recovery_ms"]; got == 0 || (got == -1) != (name == "PERSIST") {
				t.Errorf("recovery_ms is %d", got)
			}
			wantLogged(t, s, "`semctl release NAME HOLDER` without --token")

			c.Want(1, "SEM.RELEASE", "k", "a")
			c.Acquire("k", "PERMITS", 2)
		})
	}
}

func TestRedisModeDeleteEndsWaitsAtAllServers(t *testing.T) {
	t.Parallel()
	servers := redismode.StartServers(t, 2, redisd.Run(t).URL())
	c := servers[0].Dial()
	c.Acquire("k", "CAPACITY", 1, "LEASE", forever)
	local, remote := redismode.Enqueue(t, servers[0], "a", "CAPACITY", 1), redismode.Enqueue(t, servers[1], "b", "CAPACITY", 1)
	c.Want(1, "SEM.DELETE", "k", "FORCE")
	local.WantError("NOSEM")
	remote.WantError("NOSEM")
	wantError(c, "NOSEM", "SEM.INFO", "k")
}
