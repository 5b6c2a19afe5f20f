package redismode

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/trial"
	"github.com/semserver/semserver/tests/redisd"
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
			waiters[holder].Say("SEM.ACQUIRE", key, "HOLDER", holder, "WAIT", forever, "LEASE", forever)
		}
		trial.Await(t, func() error { return c.Books(fmt.Sprint(key), 1, 0, waitersEach) })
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
		head := c.waiters(key)[0]
		c.Want(1, "SEM.RELEASE", key, "first")
		waiters[head].Granted()
		must(t, c.Books(key, 1, 0, waitersEach-1))
	}
}
