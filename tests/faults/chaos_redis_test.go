package faults

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// redisRound is long enough for each of redisFaults.
const redisRound = 15 * time.Second

func redisFaults() []fault {
	return []fault{flushRedis, emptyRedis, rollBackRedis, rollBackRedis, loseTwice, restartGracefully}
}

// TestRedisModeRandomLosses holds Redis mode to the rules of cluster mode, on a Redis without an append-only file. It
// runs rounds with two and three servers until Redis has lost data SEMSERVER_CHAOS_LOSSES times.
func TestRedisModeRandomLosses(t *testing.T) {
	t.Parallel()
	wanted := int64(testutil.EnvUint(t, envLosses, 1))
	var seeds atomic.Uint64
	seeds.Store(defaultSeed)
	lanes := 1
	if os.Getenv(envLosses) != "" {
		seeds.Store(uint64(time.Now().UnixNano()))
		lanes = 3
	}
	seeds.Store(testutil.EnvUint(t, envSeed, seeds.Load()))

	var losses atomic.Int64
	t.Cleanup(func() { t.Logf("Redis has lost data %d times", losses.Load()) })
	for range lanes {
		t.Run("lane", func(t *testing.T) {
			t.Parallel()
			for losses.Load() < wanted && !t.Failed() {
				seed := seeds.Add(1) - 1
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { losses.Add(runRedisRound(t, seed)) })
			}
		})
	}
}

// runRedisRound returns the number of losses.
func runRedisRound(t *testing.T, seed uint64) (losses int64) {
	cfg := round{nodes: 2 + int(seed%2), seed: seed, duration: redisRound, faults: redisFaults()}
	redis := redisd.Run(t)

	// The round's own grants are short, and its servers have seen them. This one is known only from a recheck.
	predecessor := testserver.StartRedisMode(t, redis.URL())
	inherited := predecessor.Dial().Acquire("inherited", "CAPACITY", 1, "LEASE", forever)
	predecessor.Stop()

	r := newRunner(t, cfg, redismode.StartServers(t, cfg.nodes, redis.URL()))
	for i, n := range r.nodes {
		n.Number = i + 1
	}
	r.redis = redis
	r.run()

	if got := r.nodes[0].Dial().MustDo("SEM.CHECK", "inherited", inherited.Holder, inherited.Token); got != int64(1) {
		t.Errorf("the grant of a server that was replaced is lost: got %v", got)
	}
	for _, n := range r.nodes {
		if log := n.Log(); strings.Contains(log, "cannot restore") || strings.Contains(log, "function call failed") {
			t.Errorf("server %d has logged an error:\n%s", n.Number, log)
		}
	}
	for _, f := range r.history.Log().Faults {
		losses += int64(strings.Count(f.Description, "Redis"))
	}
	return losses
}

func flushRedis(r *runner) (string, []int) {
	r.redis.MustDo(r.T, "FLUSHDB")
	r.awaitRestore()
	return "flushed Redis", nil
}

func emptyRedis(r *runner) (string, []int) {
	r.redis.Kill()
	r.sleepUpTo(maxRestartDelay)
	noError(r.T, r.redis.RestartEmpty())
	r.awaitRestore()
	return "restarted Redis without data", nil
}

// rollBackRedis restarts Redis from a snapshot that is a moment old, or from that of an earlier fault.
func rollBackRedis(r *runner) (string, []int) {
	if r.random.IntN(3) > 0 {
		r.redis.MustDo(r.T, "SAVE")
		r.sleepUpTo(maxRestartDelay)
	}
	noError(r.T, r.redis.Restart())
	r.awaitRestore()
	return "restarted Redis from a snapshot", nil
}

// loseTwice makes Redis return to a snapshot from the time of a restore.
func loseTwice(r *runner) (string, []int) {
	r.redis.MustDo(r.T, "FLUSHALL")
	r.sleepUpTo(150 * time.Millisecond)
	r.redis.MustDo(r.T, "SAVE")
	r.sleepUpTo(2 * time.Second)
	noError(r.T, r.redis.Restart())
	r.awaitRestore()
	return "flushed Redis, and restarted Redis from a snapshot of the restore", nil
}

// awaitRestore waits until all servers answer again.
func (r *runner) awaitRestore() {
	for _, n := range r.nodes {
		c := n.Dial()
		retry(c, "SEM.INFO", resizedKey)
		c.Close()
	}
}
