package e2e

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// After its read timeout, go-redis closes the connection and sends the command again.
func TestServerKeepsThePositionOfGoRedisAcrossRetries(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	c := redis.NewClient(&redis.Options{Addr: n.Addr, ReadTimeout: time.Second, MaxRetries: 100})
	defer c.Close()
	holder := n.Dial()
	holder.Acquire("pool", "HOLDER", "holder", "CAPACITY", 1, "PERSIST")
	done := make(chan error, 1)
	go func() { done <- c.Do(t.Context(), "SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000).Err() }()
	holder.AwaitWaiters("pool", 1)
	n.Dial().MustSend("SEM.ACQUIRE", "pool", "HOLDER", "second", "WAIT", 600_000)
	holder.AwaitWaiters("pool", 2)

	dials := c.PoolStats().Misses
	testutil.Until(t, "go-redis has reconnected twice", func() bool { return c.PoolStats().Misses >= dials+2 })
	testutil.Until(t, "it is first again", func() bool { return holder.MustDo("SEM.POSITION", "pool", "first") == int64(1) })

	holder.Want(1, "SEM.CANCEL", "pool", "second")
	holder.Want(1, "SEM.RELEASE", "pool", "holder")
	if err := <-done; err != nil {
		t.Errorf("got %v, want a grant", err)
	}
}
