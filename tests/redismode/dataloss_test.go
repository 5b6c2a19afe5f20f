package redismode

import (
	"testing"

	"github.com/semserver/semserver/tests/redisd"
)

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
		f.waiter.Refused("NOSEM")
		f.holder.Want(0, "SEM.RENEW", "k", "a")
		f.holder.Want(0, "SEM.RELEASE", "k", "a")
		f.holder.Want(0, "SEM.CHECK", "k", "a", f.token)
		f.holder.wantError("NOSEM", "SEM.ACQUIRE", "k")
		wantNewerToken(t, f.holder.Acquire("k", "CAPACITY", 1), f.token)
		awaitPermits(t, r, 0, 1)
	})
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
