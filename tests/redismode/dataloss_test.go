package redismode

import (
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
)

// lostWrites is what a server logs when it detects a loss.
const lostWrites = "Redis has lost acknowledged writes"

// forEachDataLoss runs a subtest for each way in which Redis can lose all its keys.
func forEachDataLoss(t *testing.T, test func(t *testing.T, r *redisd.Server, loseData func())) {
	t.Run("FLUSHALL", func(t *testing.T) {
		r := redisd.Run(t)
		test(t, r, func() { redisDo(t, r, "FLUSHALL") })
	})
	t.Run("empty restart", func(t *testing.T) {
		r := redisd.Run(t)
		test(t, r, func() { must(t, r.RestartEmpty()) })
	})
}

func TestDataLossRemovesSemaphore(t *testing.T) {
	t.Parallel()
	forEachDataLoss(t, func(t *testing.T, r *redisd.Server, loseData func()) {
		f := newFixture(t, r.URL())
		loseData()
		f.waiter.WantError("NOSEM")
		f.server.wantLogged(lostWrites)
		f.server.wantWriteLosses(1)
		f.holder.Want(0, "SEM.RENEW", "k", "a")
		f.holder.Want(0, "SEM.RELEASE", "k", "a")
		f.holder.Want(0, "SEM.CHECK", "k", "a", f.token)
		f.holder.wantError("NOSEM", "SEM.ACQUIRE", "k")
		wantNewerToken(t, f.holder.Acquire("k", "CAPACITY", 1), f.token)
		awaitPermits(t, r, 0, 1)
	})
}

func TestIdleServerDetectsRestartFromOldSnapshot(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	s := startServer(t, r.URL())
	c := s.dial()
	c.Want("OK", "SEM.CREATE", "k", 1)
	redisDo(t, r, "SAVE")
	c.Acquire("k", "LEASE", forever)

	must(t, r.Restart())

	s.wantLogged(lostWrites)
	s.wantWriteLosses(1)
}

func TestScriptFlushIsInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := startLoad(t, startServers(t, 2, r.URL()), loadConfig{capacity: 2, clients: 6})
	for range 10 {
		flushScripts(t, r)
		l.awaitGrants(10)
	}
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
}

func TestDeletedKeys(t *testing.T) {
	t.Parallel()
	for key, check := range map[string]func(c *client, token int64){
		"permits": func(*client, int64) {}, // the reconciler refills it
		"holders": func(c *client, token int64) {
			c.Want(forever, "SEM.RENEW", "k", "a", "TOKEN", token) // the reconciler restores b
		},
		"meta": func(c *client, token int64) {
			c.wantError("NOSEM", "SEM.ACQUIRE", "k")
			c.Want("OK", "SEM.CREATE", "k", 3)
			c.Want(1, "SEM.CHECK", "k", "a", token)
		},
		"grants": func(c *client, token int64) {
			c.Want(0, "SEM.CHECK", "k", "a", token) // a now counts as a raw client
		},
	} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			c := startServer(t, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", "200ms").dial()
			g := c.Acquire("k", "CAPACITY", 3, "HOLDER", "a", "LEASE", forever)
			c.Acquire("k", "HOLDER", "b", "LEASE", forever)
			dialRaw(t, r).Want(1, "DEL", "sem:k:"+key)

			check(c, g.Token)
			awaitPermits(t, r, 1, 2)
			c.Want(1, "SEM.RELEASE", "k", "a")
			c.Want(1, "SEM.RELEASE", "k", "b")
			awaitPermits(t, r, 3, 0)
		})
	}
}

func TestWaiterWithCapacityRecreatesSemaphore(t *testing.T) {
	t.Parallel()
	forEachDataLoss(t, func(t *testing.T, r *redisd.Server, loseData func()) {
		s := startServer(t, r.URL())
		c := s.dial()
		c.Want("OK", "SEM.CREATE", "k", 3, "LEASE", 7000, "MAXLEASE", 2*forever, "MAXHOLD", 3*forever, "QUARANTINE", 50, "IDLE", 4*forever)
		lost := c.Acquire("k", "PERMITS", 3, "LEASE", forever)
		first, second, third := s.enqueue("a", "CAPACITY", 3), s.enqueue("b", "CAPACITY", 3), s.enqueue("c", "CAPACITY", 3)
		c.Want("[2 3 0]", "SEM.RESIZE", "k", 2)
		before := c.Info("k")

		loseData()
		wantNewerToken(t, first.Granted(), lost.Token)
		second.Granted()
		after := c.Info("k")
		for _, field := range []string{"capacity", "lease_ms", "max_lease_ms", "max_hold_ms", "quarantine_ms", "idle_ms"} {
			if after[field] != before[field] {
				t.Errorf("%s: got %d, want %d", field, after[field], before[field])
			}
		}
		c.Want(1, "SEM.RELEASE", "k", "a")
		third.Granted()
		c.Want(0, "SEM.RECONCILE", "k")
		awaitPermits(t, r, 0, 2)
		if got := c.scan(); !slices.Equal(got, []string{"k"}) {
			t.Errorf("SEM.SCAN: got %v, want [k]", got)
		}
	})
}

func TestWaiterWithATemplateRecreatesSemaphore(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL(), "--default-capacity", "k=5")
	redisDo(t, r, "FLUSHALL")
	wantNewerToken(t, f.waiter.Granted(), f.token)
	awaitPermits(t, r, 0, 1) // the last known capacity, not that of the template
}

func TestWaiterDoesNotRecreateDeletedSemaphore(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 2, redisd.Run(t).URL())
	c := servers[0].dial()
	c.Acquire("k", "CAPACITY", 1, "LEASE", forever)
	local, remote := servers[0].enqueue("a", "CAPACITY", 1), servers[1].enqueue("b", "CAPACITY", 1)
	c.Want(1, "SEM.DELETE", "k", "FORCE")
	local.WantError("NOSEM")
	remote.WantError("NOSEM")
	c.wantError("NOSEM", "SEM.INFO", "k")
}
