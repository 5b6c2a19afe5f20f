package faults

import (
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/testserver"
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
	for key, message := range map[string]string{"permits": "replenished missing permits", "holders": "Redis has lost a key"} {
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

func TestRedisModeDeletedKeysAreInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL())
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 4, Clients: 8})
	c := servers[0].Dial()
	held := c.Acquire("k", "HOLDER", "idle", "LEASE", forever, "WAIT", forever)

	for _, keys := range []string{"holders", "grants", "slots", "meta", "holders grants", "meta holders grants slots"} {
		command := []any{"DEL"}
		for key := range strings.FieldsSeq(keys) {
			command = append(command, "sem:k:"+key)
		}
		r.MustDo(t, command...)
		l.AwaitGrants(100)
		c.Want(1, "SEM.CHECK", "k", "idle", held.Token)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity-1, 1)
}

// The new server cannot read what Redis has lost, and has not yet heard of the only server that knows it.
func TestRedisModeNewServerWaitsForThePeerWithTheOnlyCopy(t *testing.T) {
	t.Parallel()
	for name, command := range map[string][]any{
		"lost keys":                         {"PING"},
		"lost keys and a flush":             {"FLUSHDB"},
		"lost keys and ended subscriptions": {"CLIENT", "KILL", "TYPE", "pubsub"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			noPeriodicCalls := []string{"--history-interval", "0", "--reconcile-every", "1h"}
			first := testserver.StartRedisMode(t, r.URL(), noPeriodicCalls...)
			g := first.Dial().Acquire("k", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
			first.Pause()
			r.MustDo(t, "DEL", "sem:k:meta", "sem:k:holders", "sem:k:grants")

			second := testserver.StartRedisMode(t, r.URL(), noPeriodicCalls...)
			r.MustDo(t, command...)
			c := second.Dial()
			acquire := []any{"SEM.ACQUIRE", "k", "CAPACITY", 1}
			c.MustSend(acquire...)
			time.Sleep(300 * time.Millisecond) // for the new server to restore alone, if it does not wait
			first.Resume()

			got := c.MustReceive()
			if redismode.Unavailable(got) {
				got = retry(c, acquire...)
			}
			if got != nil {
				t.Errorf("second acquire of the held lock: got %v, want no grant", got)
			}
			c.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
		})
	}
}

func TestRedisModeStoppingServerPutsBackALostKey(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	testserver.StartRedisMode(t, r.URL()).Stop() // the next server starts at once, and so still listens for others
	s := testserver.StartRedisMode(t, r.URL(), "--hold", "500ms")
	c := s.Dial()
	retry(c, "SEM.ACQUIRE", "k", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
	r.MustDo(t, "DEL", "sem:k:meta", "sem:k:holders", "sem:k:grants")
	c.MustDo("SEM.INFO", "k") // it finds the loss
	s.Stop()

	next := testserver.StartRedisMode(t, r.URL())
	if got := retry(next.Dial(), "SEM.ACQUIRE", "k", "CAPACITY", 1); got != nil {
		t.Errorf("second acquire of the held lock: got %v, want no grant", got)
	}
}

func TestRedisModeLogsHowToDeleteASemaphore(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	r.MustDo(t, "DEL", "sem:k:meta")
	lock.handOver()
	wantLogged(t, lock.server, "`semctl delete NAME --force --yes`")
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
