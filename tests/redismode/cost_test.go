package redismode

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisCostDoesNotGrowWithWaiters(t *testing.T) {
	const semaphores, waitersEach, maxConnections = 100, 100, 16
	r := redisd.Run(t)
	s := startServer(t, r.URL(), "--shutdown-timeout", "1s")
	c := s.dial()
	waiters := map[string]*client{}
	for key := range semaphores {
		c.Acquire(key, "CAPACITY", 1, "HOLDER", "first", "LEASE", forever)
		for i := range waitersEach {
			holder := fmt.Sprint(key, ".", i)
			waiters[holder] = s.dial()
			waiters[holder].MustSend("SEM.ACQUIRE", key, "HOLDER", holder, "WAIT", forever, "LEASE", forever)
		}
		testutil.Await(t, func() error { return c.CheckUsage(fmt.Sprint(key), 1, 0, waitersEach) })
	}

	if got := redisStat(t, r, "connected_clients") - 1; got > maxConnections {
		t.Errorf("got %d connections to Redis, want at most %d", got, maxConnections)
	}
	// The server polls each semaphore twice a second. The count includes the commands inside scripts.
	const maxCommandsPerPoll = 25
	start, before := time.Now(), redisStat(t, r, "total_commands_processed")
	time.Sleep(time.Second)
	commands := redisStat(t, r, "total_commands_processed") - before
	polls := semaphores * int(1+time.Since(start)/(500*time.Millisecond))
	if commands > polls*maxCommandsPerPoll {
		t.Errorf("Redis ran %d commands in %v, want at most %d", commands, time.Since(start), polls*maxCommandsPerPoll)
	}

	for i := range semaphores {
		key := fmt.Sprint(i)
		head := c.Waiters(key)[0]
		c.Want(1, "SEM.RELEASE", key, "first")
		waiters[head].Granted()
		must(t, c.CheckUsage(key, 1, 0, waitersEach-1))
	}
}

func TestPipelineOverManyKeysTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	p, url := startProxy(t, redisd.Run(t))
	c := startServer(t, url).dial()
	var acquires [][]any
	for key := range 16 {
		c.Want("OK", "SEM.CREATE", key, 100)
		acquires = append(acquires, []any{"SEM.ACQUIRE", key})
	}
	// Health checks and goroutine scheduling can add round trips, so the best attempt counts.
	roundTrips := make([]int64, 50)
	for i := range roundTrips {
		before := p.RoundTrips()
		replies, err := pipeline(c.Conn, acquires...)
		must(t, err)
		roundTrips[i] = p.RoundTrips() - before
		for _, reply := range replies {
			_, err := resptest.AsGrant(reply)
			must(t, err)
		}
	}
	t.Logf("round trips per pipeline: %v", roundTrips)
	if got := slices.Min(roundTrips); got != 1 {
		t.Errorf("got at least %d round trips, want 1", got)
	}
}

func TestIdleSemaphoresRunNoScripts(t *testing.T) {
	t.Parallel()
	const semaphores = 50
	r := redisd.Run(t)
	c := startServer(t, r.URL(), "--reconcile-every", "100ms").dial()
	for key := range semaphores {
		c.Want("OK", "SEM.CREATE", key, 3)
		if permits := key % 4; permits > 0 {
			c.Acquire(key, "PERMITS", permits, "LEASE", forever)
		}
	}
	awaitTwoPasses := func() {
		redisDo(t, r, "CONFIG", "RESETSTAT")
		testutil.Until(t, "the reconciler has read every List twice", func() bool { return commandCalls(r, "llen") >= 2*semaphores })
	}
	awaitTwoPasses() // lets the work of the setup finish
	awaitTwoPasses()
	if got := commandCalls(r, "eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"); got != 0 {
		t.Errorf("Redis ran %d scripts, want 0", got)
	}
}
