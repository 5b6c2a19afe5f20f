package redismode

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/tests/redisd"
)

func TestServersShareASemaphoreUnderLoad(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := startLoad(t, startServers(t, 2, r.URL()), loadConfig{capacity: 3, clients: 24})
	l.awaitGrants(700)
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
}

func TestArrivalOrderAcrossServers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := startServers(t, 3, r.URL())
	c := servers[0].dial()
	g := c.Acquire("k", "CAPACITY", 1, "LEASE", forever)
	var waiters []*client
	for i := range 6 {
		waiters = append(waiters, servers[i%3].enqueue(fmt.Sprint("w", i)))
		time.Sleep(200 * time.Millisecond) // servers only estimate Redis's clock
	}
	for _, w := range waiters {
		c.Want(1, "SEM.RELEASE", "k", g.Holder)
		g = w.Granted()
	}
	awaitPermits(t, r, 0, 1)
}
