package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// This test is not parallel, because its 10,000 connections would starve the others.
func TestRedisModeCostDoesNotGrowWithWaiters(t *testing.T) {
	const semaphores, waitersEach, maxConnections = 100, 100, 16
	r := redisd.Run(t)
	s := testserver.StartRedisMode(t, r.URL())
	c := s.Dial()
	waiters := map[string]*resptest.Client{}
	for key := range semaphores {
		c.Acquire(key, "CAPACITY", 1, "HOLDER", "first", "LEASE", redismode.Forever)
		for i := range waitersEach {
			holder := fmt.Sprint(key, ".", i)
			waiters[holder] = s.Dial()
			waiters[holder].MustSend("SEM.ACQUIRE", key, "HOLDER", holder, "WAIT", redismode.Forever, "LEASE", redismode.Forever)
		}
		testutil.Await(t, func() error { return c.CheckUsage(fmt.Sprint(key), 1, 0, waitersEach) })
	}

	stat := func(field string) int {
		n, err := strconv.Atoi(r.Field(field))
		if err != nil {
			t.Fatalf("INFO %s: %v", field, err)
		}
		return n
	}
	if got := stat("connected_clients") - 1; got > maxConnections {
		t.Errorf("got %d connections to Redis, want at most %d", got, maxConnections)
	}
	// The server polls each semaphore twice a second. The count includes the commands inside scripts.
	const maxCommandsPerPoll = 25
	start, before := time.Now(), stat("total_commands_processed")
	time.Sleep(time.Second)
	commands := stat("total_commands_processed") - before
	polls := semaphores * int(1+time.Since(start)/(500*time.Millisecond))
	if commands > polls*maxCommandsPerPoll {
		t.Errorf("Redis ran %d commands in %v, want at most %d", commands, time.Since(start), polls*maxCommandsPerPoll)
	}

	for i := range semaphores {
		key := fmt.Sprint(i)
		head := c.Waiters(key)[0]
		c.Want(1, "SEM.RELEASE", key, "first")
		waiters[head].Granted()
		if err := c.CheckUsage(key, 1, 0, waitersEach-1); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRedisModePipelineOverManyKeysTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	p, err := proxy.Start(redisd.Run(t).Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	c := testserver.StartRedisMode(t, "redis://"+p.Addr).Dial()
	var acquires [][]any
	for key := range 16 {
		c.Want("OK", "SEM.CREATE", key, 100)
		acquires = append(acquires, []any{"SEM.ACQUIRE", key})
	}
	// Health checks and goroutine scheduling can add round trips, so the best attempt counts.
	roundTrips := make([]int64, 50)
	for i := range roundTrips {
		before := p.RoundTrips()
		replies, err := c.Pipeline(acquires...)
		if err != nil {
			t.Fatal(err)
		}
		roundTrips[i] = p.RoundTrips() - before
		for _, reply := range replies {
			if _, err := resptest.AsGrant(reply); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("round trips per pipeline: %v", roundTrips)
	if got := slices.Min(roundTrips); got != 1 {
		t.Errorf("got at least %d round trips, want 1", got)
	}
}

func TestRedisModeIdleSemaphoresRunNoScripts(t *testing.T) {
	t.Parallel()
	const semaphores = 50
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "100ms").Dial()
	for key := range semaphores {
		c.Want("OK", "SEM.CREATE", key, 3)
		if permits := key % 4; permits > 0 {
			c.Acquire(key, "PERMITS", permits, "LEASE", redismode.Forever)
		}
	}

	// The first passes may still see the work of the setup.
	testutil.Await(t, func() error {
		r.MustDo(t, "CONFIG", "RESETSTAT")
		testutil.Until(t, "the reconciler has read every List twice", func() bool { return r.Calls("llen") >= 2*semaphores })
		if got := r.Calls("eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"); got != 0 {
			return fmt.Errorf("got %d calls of scripts, want 0", got)
		}
		return nil
	})
}
