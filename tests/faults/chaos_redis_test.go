package faults

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// redisRound is long enough for each of redisFaults.
const redisRound = 15 * time.Second

func redisFaults() []fault {
	return []fault{flushRedis, emptyRedis, rollBackRedis, rollBackRedis, loseTwice, drainMachine, deleteKey, deleteKey, restartGracefully}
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

	// The round's own grants are short, and its servers have seen them. This one is known only from their first walk.
	predecessor := testserver.StartRedisMode(t, redis.URL())
	inherited := predecessor.Dial().Acquire("inherited", "CAPACITY", 1, "LEASE", forever)
	predecessor.Stop()

	r := newRunner(t, cfg, redismode.StartServers(t, cfg.nodes, redis.URL()))
	for i, n := range r.nodes {
		n.Number = i + 1
	}
	r.redis = redis

	// New servers first listen for others. That wait outlasts the round's leases, and the permit of one that ends while its
	// key is lost counts as missing for some seconds.
	time.Sleep(4 * time.Second)
	stopRawClients := startRawClients(t, redis, r.nodes[0])
	r.run()
	stopRawClients()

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

// drainMachine kills Redis together with a server that has been idle for a second.
func drainMachine(r *runner) (string, []int) {
	name := fmt.Sprint("drained ", r.history.Now())
	idle := testserver.StartRedisMode(r.T, r.redis.URL())
	grant, err := resptest.AsGrant(retry(idle.Dial(), "SEM.ACQUIRE", name, "CAPACITY", 1, "LEASE", forever))
	noError(r.T, err)
	time.Sleep(time.Second)

	r.redis.Kill()
	idle.Kill()
	noError(r.T, r.redis.RestartEmpty())
	r.awaitRestore()
	if got := retry(r.randomNode().Dial(), "SEM.RELEASE", name, grant.Holder, "TOKEN", grant.Token); got != int64(1) {
		r.Errorf("the grant of a server that died with Redis is lost: got %v", got)
	}
	return "killed Redis and an idle server", nil
}

// deleteKey deletes one key of each semaphore, as an eviction would. It spares the holders of a checked one if a lease may
// end before they are back. A raw client could have freed that permit, so it would be missing for some seconds.
func deleteKey(r *runner) (string, []int) {
	const script = `
		local deleted = {}
		for _, key in ipairs(KEYS) do
			if key == 'sem:k:holders' or not key:find(':holders$') or redis.call('ZCOUNT', key, 0, ARGV[1]) == 0 then
				redis.call('DEL', key)
				table.insert(deleted, key)
			end
		end
		return deleted`
	keys := []string{"meta", "holders", "grants", "slots"}
	command := []any{"EVAL", script, 1 + len(semaphores()), "sem:k:" + keys[r.random.IntN(len(keys))]}
	for _, s := range semaphores() {
		command = append(command, "sem:"+s.Key+":"+keys[r.random.IntN(len(keys))])
	}
	deleted := r.redis.MustDo(r.T, append(command, time.Now().Add(1500*time.Millisecond).UnixMilli())...)
	for _, s := range semaphores() {
		retry(r.randomNode().Dial(), "SEM.INFO", s.Key)
	}
	return fmt.Sprint("made Redis delete ", deleted), nil
}

// startRawClients lets raw clients share k with a holder of the servers. Nobody restores their grants, so they may exceed
// the limit after a loss. But the holder must keep its permit, and the others must add up again in the end.
func startRawClients(t *testing.T, redis *redisd.Server, server *testserver.Node) (stop func()) {
	const capacity = 3
	const release = "if redis.call('ZREM', 'sem:k:holders', ARGV[1]) == 1 then redis.call('RPUSH', 'sem:k:permits', 'permit') end"
	c := server.Dial()
	c.Want("OK", "SEM.CREATE", "k", capacity)
	held := c.Acquire("k", "LEASE", forever)

	var isStopped atomic.Bool
	var clients sync.WaitGroup
	for i := range capacity {
		clients.Go(func() {
			for ; !isStopped.Load(); time.Sleep(20 * time.Millisecond) {
				if permit, _ := redis.Do("RPOP", "sem:k:permits"); permit != nil {
					redis.Do("ZADD", "sem:k:holders", time.Now().Add(time.Second).UnixMilli(), i)
					time.Sleep(20 * time.Millisecond)
					redis.Do("EVAL", release, 0, i)
				}
			}
		})
	}
	halt := func() {
		isStopped.Store(true)
		clients.Wait()
	}
	t.Cleanup(halt)

	return func() {
		halt()
		c := server.Dial()
		c.Want(1, "SEM.RELEASE", "k", held.Holder, "TOKEN", held.Token)
		testutil.Await(t, func() error {
			c.MustDo("SEM.RECONCILE", "k")
			return c.CheckUsage("k", 0, capacity, 0)
		})
	}
}

// awaitRestore waits until all servers answer again.
func (r *runner) awaitRestore() {
	for _, n := range r.nodes {
		c := n.Dial()
		retry(c, "SEM.INFO", resizedKey)
		c.Close()
	}
}
