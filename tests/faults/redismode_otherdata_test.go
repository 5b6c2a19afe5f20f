package faults

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const otherData = "Redis has other data than before"

// The address of a test server leads to the production Redis for a while, as after a port-forward.
func TestRedisModeServerWritesNothingIntoAnotherRedis(t *testing.T) {
	t.Parallel()
	for name, isNamed := range map[string]bool{"with a name": true, "from a release without names": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := []string{"db", "api", "only in the test"}
			liveRedis, testRedis := redisd.Run(t), redisd.Run(t)
			live := testserver.StartRedisMode(t, liveRedis.URL())
			c := live.Dial()
			c.Want("OK", "SEM.CREATE", "db", 50)
			c.Acquire("api", "CAPACITY", 1, "LEASE", forever)
			before := describeAll(c, names)
			live.Stop()
			if !isNamed {
				liveRedis.MustDo(t, "DEL", "sem::birth")
			}

			p, url := startProxy(t, testRedis)
			for range 2 {
				c = testserver.StartRedisMode(t, url).Dial()
				c.Want("OK", "SEM.CREATE", "db", 2)
			}
			test := testserver.StartRedisMode(t, url)
			c = test.Dial()
			c.MustDo("SEM.PAUSE", "db", forever)
			c.Acquire("only in the test", "CAPACITY", 1, "LEASE", forever)
			own := describeAll(c, names)

			p.SetTargets(liveRedis.Addr)
			p.Break()
			wantDescriptions(c, names, before)
			wantLogged(t, test, otherData)

			p.SetTargets(testRedis.Addr)
			p.Break()
			wantDescriptions(c, names, own)
			wantDescriptions(testserver.StartRedisMode(t, liveRedis.URL()).Dial(), names, before)
		})
	}
}

// The server starts while Redis lacks its volume.
func TestRedisModeServerUsesTheDataThatReturns(t *testing.T) {
	t.Parallel()
	names := []string{"db", "api"}
	right := redisd.Run(t)
	first := testserver.StartRedisMode(t, right.URL())
	c := first.Dial()
	c.Want("OK", "SEM.CREATE", "db", 50)
	c.Acquire("api", "CAPACITY", 1, "LEASE", forever)
	before := describeAll(c, names)
	first.Stop()

	p, url := startProxy(t, redisd.Run(t))
	server := testserver.StartRedisMode(t, url)
	c = server.Dial()
	c.Want("OK", "SEM.CREATE", "db", 1)

	p.SetTargets(right.Addr)
	p.Break()
	wantDescriptions(c, names, before)
	wantLogged(t, server, otherData)
}

func TestRedisModeRestoresIntoDataThatHasLostItsName(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	r.MustDo(t, "DEL", "sem::birth") // as in a snapshot from before an upgrade
	r.MustDo(t, "SAVE")
	lock.holder.Acquire("later", "CAPACITY", 1, "LEASE", forever)
	noError(t, r.Restart())

	if got := retry(lock.holder, "SEM.ACQUIRE", "later", "CAPACITY", 1); got != nil {
		t.Errorf("second acquire of the held lock: got %v, want no grant", got)
	}
	lock.handOver()
}
