package redismode

import (
	"testing"

	"github.com/semserver/semserver/tests/redisd"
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

func TestLoadSurvivesKilledServer(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := startServers(t, 3, r.URL(), "--reconcile-every", "500ms")
	l := startLoad(t, servers, loadConfig{capacity: 3, clients: 24, retry: true})
	l.awaitGrants(300)
	servers[2].kill()
	l.awaitGrants(300)
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
	must(t, servers[0].dial().Books("k", 0, l.capacity, 0))
}
