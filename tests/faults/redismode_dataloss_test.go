package faults

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// What a server logs about a loss.
const (
	lostWrites = "Redis has lost acknowledged writes"
	restored   = "restored the data that Redis had lost"
)

// A dataLoss is a Redis that is going to lose the writes of the hash slot of k.
type dataLoss struct {
	url   string
	flags []string
	mark  func() // may keep the writes so far from being lost
	lose  func()
}

// forEachDataLoss runs a subtest for each way in which Redis can lose data.
func forEachDataLoss(t *testing.T, test func(*testing.T, dataLoss)) {
	ignoreReplicas := []string{"--redis-ignore-replicas"} // spares the test the wait for a replica that is cut off
	for name, start := range map[string]func(*testing.T) dataLoss{
		"FLUSHDB": func(t *testing.T) dataLoss {
			r := redisd.Run(t)
			return dataLoss{url: r.URL(), mark: func() {}, lose: func() { r.MustDo(t, "FLUSHDB") }}
		},
		"empty restart": func(t *testing.T) dataLoss {
			r := redisd.Run(t)
			return dataLoss{url: r.URL(), mark: func() {}, lose: func() { noError(t, r.RestartEmpty()) }}
		},
		"old snapshot": func(t *testing.T) dataLoss {
			r := redisd.Run(t)
			return dataLoss{url: r.URL(), mark: func() { r.MustDo(t, "SAVE") }, lose: func() { noError(t, r.Restart()) }}
		},
		"Sentinel promotes an old replica": func(t *testing.T) dataLoss {
			s := redisd.RunSentinels(t)
			master := s.Servers[0]
			mark := func() {
				awaitReplication(t, master, 2)
				cutReplication(t, master)
			}
			lose := func() {
				master.Kill()
				noError(t, s.Moved(master))
				s.KeepMaster(t)
			}
			return dataLoss{url: s.URL(), flags: ignoreReplicas, mark: mark, lose: lose}
		},
		"master returns before Sentinel notices": func(t *testing.T) dataLoss {
			s := redisd.RunSentinels(t)
			s.KeepMaster(t)
			return dataLoss{url: s.URL(), mark: func() {}, lose: func() { noError(t, s.Servers[0].RestartEmpty()) }}
		},
		"Redis Cluster promotes an old replica": func(t *testing.T) dataLoss {
			c := redisd.RunCluster(t)
			master := clusterMaster(t, c)
			replica, err := c.Replica(master)
			noError(t, err)
			mark := func() {
				awaitReplication(t, master, 1)
				cutReplication(t, master)
			}
			lose := func() {
				master.Kill()
				replica.MustDo(t, "CLUSTER", "FAILOVER", "TAKEOVER")
			}
			return dataLoss{url: c.URL(), flags: ignoreReplicas, mark: mark, lose: lose}
		},
		"Redis Cluster flushes the new master of a slot": func(t *testing.T) dataLoss {
			c := redisd.RunCluster(t)
			mark := func() { noError(t, c.Reshard(nextMigration(t, c, "k"))) }
			return dataLoss{url: c.URL(), mark: mark, lose: func() { clusterMaster(t, c).MustDo(t, "FLUSHALL") }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

// cutReplication disconnects the replicas of a master for good.
func cutReplication(t *testing.T, master *redisd.Server) {
	t.Helper()
	master.MustDo(t, "ACL", "SETUSER", "default", "-psync", "-sync")
	master.MustDo(t, "CLIENT", "KILL", "TYPE", "replica")
}

// describe returns what clients can learn of a semaphore, apart from the figures that change with time.
func describe(c *resptest.Client, name string) string {
	c.Helper()
	reply := retry(c, "SEM.INFO", name)
	if resptest.IsError(reply, "NOSEM") {
		return "NOSEM"
	}

	info := resptest.Numbers(reply)
	for _, field := range []string{"oldest_wait_ms", "paused_ms", "next_start_ms", "next_expiry_ms"} {
		info[field] = (info[field] + forever/2) / forever
	}
	// fencing_rows can only be higher, because a restore may leave gaps among the slots.
	delete(info, "fencing_rows")
	delete(info, "min_token")

	var holders []string
	for _, row := range retry(c, "SEM.HOLDERS", name, "COUNT", 1000).([]any)[1].([]any) {
		fields := row.([]any)
		fields[4] = (fields[4].(int64) + forever/2) / forever // the rest of the lease
		fields[5] = 0                                         // its age
		holders = append(holders, fmt.Sprint(fields))
	}
	slices.Sort(holders)
	return fmt.Sprint(info, holders, c.Waiters(name))
}

func describeAll(c *resptest.Client, names []string) []string {
	c.Helper()
	var descriptions []string
	for _, name := range names {
		descriptions = append(descriptions, describe(c, name))
	}
	return descriptions
}

func wantDescriptions(c *resptest.Client, names, want []string) {
	c.Helper()
	for i, got := range describeAll(c, names) {
		if got != want[i] {
			c.Errorf("%s has changed:\ngot  %s\nwant %s", names[i], got, want[i])
		}
	}
}

func TestRedisModeDataLossIsOnlyAnOutage(t *testing.T) {
	t.Parallel()
	forEachDataLoss(t, func(t *testing.T, loss dataLoss) {
		// On a Redis Cluster, the brace puts a semaphore into the hash slot of k. The last one has another master.
		names := []string{"k", "k}deleted", "k}paused", "k}rate", "k}budget", "k}quarantine", "elsewhere"}
		servers := redismode.StartServers(t, 2, loss.url, loss.flags...)
		a := servers[0].Dial()
		b := servers[1].Dial()
		retry(a, "SEM.CREATE", "k", 8)
		a.Acquire("k", "HOLDER", "finished", "PERSIST")
		a.Acquire("k}deleted", "CAPACITY", 1, "LEASE", forever)
		loss.mark()

		retry(b, "SEM.RELEASE", "k", "finished")
		b.Want(1, "SEM.DELETE", "k}deleted", "FORCE")
		b.MustDo("SEM.RESIZE", "k", 3, "MAXHOLD", 3*forever)
		pair := a.Acquire("k", "HOLDER", "pair", "PERMITS", 2, "LEASE", forever, "LABEL", "nightly report")
		single := b.Acquire("k", "HOLDER", "single", "LEASE", 2*forever)
		var waiters []*resptest.Client
		for i := range 4 {
			waiters = append(waiters, redismode.Enqueue(t, servers[i%2], fmt.Sprint("waiter", i)))
		}
		a.Want("OK", "SEM.CREATE", "k}paused", 1)
		b.MustDo("SEM.PAUSE", "k}paused", forever)
		a.Want("OK", "SEM.CREATE", "k}rate", 9, "RATE", 1, forever)
		b.Acquire("k}rate", "LEASE", forever)
		a.Want("OK", "SEM.CREATE", "k}budget", 9, "BUDGET", 10, 100*forever, "BURST", 10)
		b.Acquire("k}budget", "COST", 10, "LEASE", forever)
		a.Want("OK", "SEM.CREATE", "k}quarantine", 1, "QUARANTINE", forever)
		b.Acquire("k}quarantine", "LEASE", 100)
		b.AwaitInfo("k}quarantine", "quarantined", 1)
		a.Acquire("elsewhere", "CAPACITY", 1, "LEASE", forever)
		before := describeAll(a, names)

		loss.lose()
		wantDescriptions(b, names, before)
		for _, name := range []string{"k", "k}paused", "k}rate", "k}budget", "k}quarantine", "elsewhere"} {
			if got := retry(a, "SEM.ACQUIRE", name); got != nil {
				t.Errorf("%s has granted %v", name, got)
			}
		}
		for _, s := range servers {
			s.AwaitLog(lostWrites)
			s.AwaitLog(restored)
		}

		a.Want(1, "SEM.RELEASE", "k", "single", "TOKEN", single.Token)
		next := waiters[0].Granted()
		wantNewerToken(t, next, single.Token)
		if next.Slot != single.Slot {
			t.Errorf("the first waiter has got slot %d, want %d", next.Slot, single.Slot)
		}
		b.Want(1, "SEM.RELEASE", "k", "pair", "TOKEN", pair.Token)
		waiters[1].Granted()
		waiters[2].Granted()
		a.AwaitQueue("k", "waiter3")
	})
}

func TestRedisModeLoadSurvivesDataLoss(t *testing.T) {
	t.Parallel()
	forEachDataLoss(t, func(t *testing.T, loss dataLoss) {
		servers := redismode.StartServers(t, 2, loss.url, loss.flags...)
		l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 12, Retry: true})
		l.AwaitGrants(50)
		loss.mark()
		l.AwaitGrants(50)
		loss.lose()
		servers[0].AwaitLog(restored)
		l.AwaitGrants(50)
		l.Stop()

		c := servers[0].Dial()
		testutil.Await(t, func() error { return c.CheckUsage("k", 0, l.Capacity, 0) })
	})
}

// Each server has seen only a part of each history, and Redis returns to a different point in each.
func TestRedisModeRestoreMergesRandomHistories(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testutil.EnvUint(t, envSeed, defaultSeed), 0))
	r := redisd.Run(t)

	// The reader below expires leases, and dies before the others can learn which. If one of them read just the
	// counters at that moment, it would put those leases back, and their expiry would count twice.
	noPeriodicCalls := []string{"--history-interval", "0", "--reconcile-every", "1h"}
	var clients []*resptest.Client
	for _, s := range redismode.StartServers(t, 3, r.URL(), noPeriodicCalls...) {
		clients = append(clients, s.Dial())
	}
	names := make([]string, 100)
	for i := range names {
		names[i] = fmt.Sprint("s", i)
	}
	change := func() {
		for range 15 * len(names) {
			name := names[random.IntN(1+random.IntN(len(names)))]
			retry(clients[random.IntN(len(clients))], randomChange(random, name)...)
		}
	}

	for _, lose := range []func() error{r.Restart, r.Restart, r.RestartEmpty} {
		change()
		r.MustDo(t, "SAVE")
		change()

		time.Sleep(10 * time.Millisecond) // for the shortest leases to end

		// The reader is a server of its own, because it would otherwise add to what the others know.
		reader := testserver.StartRedisMode(t, r.URL())
		before := describeAll(reader.Dial(), names)
		reader.Kill()

		noError(t, lose())
		wantDescriptions(clients[0], names, before)
	}
}

func randomChange(random *rand.Rand, name string) []any {
	holder := fmt.Sprint("h", random.IntN(6))
	lease := (1 + random.IntN(3)) * forever
	acquire := []any{"SEM.ACQUIRE", name, "HOLDER", holder, "LEASE", lease, "CAPACITY", 3 + random.IntN(4), "LABEL", random.Int()}
	changes := [][]any{
		acquire,
		acquire,
		acquire,
		append(slices.Clone(acquire), "PERMITS", 2+random.IntN(2)),
		append(slices.Clone(acquire), "FRESH"),
		{"SEM.RELEASE", name, holder},
		{"SEM.RELEASE", name, holder},
		{"SEM.RELEASE", name, holder},
		{"SEM.RENEW", name, holder, "LEASE", 1},
		{"SEM.RENEW", name, holder, "LEASE", lease},
		{"SEM.RENEW", name, holder, "LEASE", lease},
	}
	if random.IntN(8) == 0 {
		changes = [][]any{
			{"SEM.CREATE", name, 5},
			{"SEM.RESIZE", name, 1 + random.IntN(8), "MAXWAITERS", 1 + random.IntN(9)},
			{"SEM.RESIZE", name, 8, "QUARANTINE", random.IntN(2) * forever},
			{"SEM.PAUSE", name, random.IntN(2) * forever},
			{"SEM.DELETE", name, "FORCE"},
		}
	}
	return changes[random.IntN(len(changes))]
}

func TestRedisModeServerThatHasLostNothingWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL())
	busy := servers[0].Dial()
	idle := servers[1].Dial()
	for i := range 3 {
		retry(busy, "SEM.CREATE", i, 1)
		r.MustDo(t, "SAVE")
		busy.Acquire(i, "LEASE", forever)
		noError(t, r.Restart())
		if got := retry(idle, "SEM.ACQUIRE", i); got != nil {
			t.Errorf("second acquire of the held lock %d: got %v, want no grant", i, got)
		}
	}
}

// A restore clears the queue. The waiters of all servers must be back in it before Redis takes new requests.
func TestRedisModeWaiterKeepsItsTurnIfOnlyAnotherServerHasLostTheSemaphore(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(t *testing.T, r *redisd.Server, busy, idle *testserver.Node){
		"its server has lost nothing": func(t *testing.T, r *redisd.Server, busy, idle *testserver.Node) {
			idle.Pause()
			r.MustDo(t, "SAVE")
			busy.Dial().MustDo("SEM.RENEW", "k", "holder", "LEASE", 2*forever)
			noError(t, r.Restart())
			idle.Resume()
		},
		"its server restores first": func(t *testing.T, r *redisd.Server, busy, idle *testserver.Node) {
			r.MustDo(t, "SAVE")
			idle.Dial().MustDo("SEM.CREATE", "other", 1)
			busy.Dial().MustDo("SEM.RENEW", "k", "holder", "LEASE", 2*forever)
			busy.Pause()
			noError(t, r.Restart())
			idle.AwaitLog(restored)
			busy.Resume()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			servers := redismode.StartServers(t, 2, r.URL())
			busy, idle := servers[0], servers[1]
			c := busy.Dial()
			c.Acquire("k", "CAPACITY", 1, "HOLDER", "holder", "LEASE", forever)
			waiter := redismode.Enqueue(t, idle, "waiter")

			lose(t, r, busy, idle)
			retry(c, "SEM.RELEASE", "k", "holder") // if that fails, the waiter gets no grant
			if got := retry(c, "SEM.ACQUIRE", "k", "HOLDER", "newcomer"); got != nil {
				t.Fatalf("a new request has overtaken the waiter: got %v, want no grant", got)
			}
			waiter.Granted()
		})
	}
}

// The other server restores the effect of the command, but nobody restores its reply. A 0 from the second attempt would
// tell a holder that it has worked without a permit, and an error would tell an operator that nothing has changed.
func TestRedisModeCommandWhoseReplyIsLostWithTheDataIsUncertain(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		command   []any
		ownWaiter bool // Redis then defers the command until the server has queued that waiter again
		guarded   bool // the command ends with the current revision, so its retry gets CONFLICT instead of 0
	}{
		"release":          {command: []any{"SEM.RELEASE", "k", "a"}},
		"deferred release": {command: []any{"SEM.RELEASE", "k", "a"}, ownWaiter: true},
		"cancel":           {command: []any{"SEM.CANCEL", "k", "b"}},
		"delete":           {command: []any{"SEM.DELETE", "k", "FORCE"}},
		"resize":           {command: []any{"SEM.RESIZE", "k", 2, "IFREVISION"}, guarded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			p, url := startProxy(t, r)
			server := testserver.StartRedisMode(t, url, "--hold", "30s", "--redis-timeout", "10s")
			c := server.Dial()
			c.Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
			waiter := redismode.Enqueue(t, testserver.StartRedisMode(t, r.URL()), "b")
			if tt.ownWaiter {
				redismode.Enqueue(t, server, "c")
			}
			if tt.guarded {
				tt.command = append(tt.command, c.Info("k")["revision"])
			}
			r.MustDo(t, "SAVE")
			c.MustDo("SEM.RENEW", "k", "a") // so that this server notices the loss, however late the other one is

			p.DropReplies()
			c.MustSend(tt.command...)
			waiter.MustReceive() // each of the commands ends the wait
			r.Kill()
			p.Restore()
			noError(t, r.Start())

			c.WantError("UNCERTAIN")
			switch got := retry(c, tt.command...); {
			case tt.guarded && !resptest.IsError(got, "CONFLICT"):
				t.Errorf("the client's retry: got %v, want CONFLICT", got)
			case !tt.guarded && got != int64(0):
				t.Errorf("the client's retry: got %v, want 0", got)
			}
		})
	}
}

func TestRedisModeChangesAtAServerThatHasGoneStayInForce(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL())
	stays := servers[0].Dial()
	goes := servers[1].Dial()
	stays.Acquire("released", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
	stays.Want("OK", "SEM.CREATE", "resized", 8)
	stays.Want("OK", "SEM.CREATE", "deleted", 8)
	goes.Want("OK", "SEM.CREATE", "deleted unseen", 8)
	goes.Acquire("released unseen", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
	r.MustDo(t, "SAVE")

	goes.Want(1, "SEM.RELEASE", "released", "a")
	goes.Want(1, "SEM.RELEASE", "released unseen", "a")
	goes.MustDo("SEM.RESIZE", "resized", 2)
	goes.Want(1, "SEM.DELETE", "deleted")
	goes.Want(1, "SEM.DELETE", "deleted unseen")
	goes.Acquire("held", "CAPACITY", 1, "LEASE", forever)
	names := []string{"released", "resized", "deleted", "deleted unseen", "held"}
	before := describeAll(goes, names)
	servers[1].Stop()

	noError(t, r.Restart())
	wantDescriptions(stays, names, before)
	stays.Acquire("released unseen")
}

// The servers are of different builds, so each has a library and a gate of its own.
func TestRedisModeTwoVersionsRestoreTogether(t *testing.T) {
	t.Parallel()
	const locks = 500
	r := redisd.Run(t)
	granting := testserver.StartRedisMode(t, r.URL()).Dial()
	nextVersion := testserver.PatchServer(t, "-- main.lua executes", "-- main.lua EXECUTES")
	asked := testserver.Config{Redis: r.URL(), Binary: nextVersion}.Start(t).Dial()
	for i := range locks {
		granting.Acquire(i, "CAPACITY", 1, "LEASE", forever)
	}

	r.MustDo(t, "FLUSHALL")
	for i := locks - 1; i >= 0; i-- {
		if got := retry(asked, "SEM.ACQUIRE", i, "CAPACITY", 1); got != nil {
			t.Fatalf("second acquire of the held lock %d: got %v, want no grant", i, got)
		}
	}
}

// A new server finds Redis empty, and has granted a permit by the time that the old server is back.
func TestRedisModeOldServerRestoresIntoTheDataOfANewOne(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	old := testserver.StartRedisMode(t, url)
	c := old.Dial()
	c.Want("OK", "SEM.CREATE", "k", 2)
	c.Acquire("k", "HOLDER", "overtaken", "LEASE", forever)
	c.Acquire("k", "HOLDER", "restored", "LEASE", forever)
	c.Acquire("untouched", "CAPACITY", 1, "LEASE", forever)
	p.Shut()
	noError(t, r.RestartEmpty())

	young := testserver.StartRedisMode(t, r.URL()).Dial()
	young.Acquire("k", "CAPACITY", 9, "HOLDER", "new", "LEASE", forever)
	p.Restore()
	old.AwaitLog(restored)
	wantLogged(t, old, "cannot restore a permit")

	for _, name := range []string{"k", "untouched"} {
		if got := retry(young, "SEM.ACQUIRE", name, "CAPACITY", 9); got != nil {
			t.Errorf("%s has granted %v", name, got)
		}
	}
	young.Want(1, "SEM.RELEASE", "k", "new")
	young.Want(1, "SEM.RELEASE", "k", "restored")
}

// The other masters have only unused semaphores, which the server does not copy, and so cannot recognize.
func TestRedisModeClusterKeepsItsNameIfTheMasterWithTheNameIsFlushed(t *testing.T) {
	t.Parallel()
	cluster := redisd.RunCluster(t)
	master, err := cluster.Owner("sem::birth")
	noError(t, err)

	var lock, unused string
	for i := 0; lock == "" || unused == ""; i++ {
		if owner, _ := cluster.Owner(fmt.Sprint(i)); owner == master {
			lock = fmt.Sprint(i)
		} else {
			unused = fmt.Sprint(i)
		}
	}
	predecessor := testserver.StartRedisMode(t, cluster.URL())
	c := predecessor.Dial()
	c.Want(1, "SEM.RELEASE", unused, c.Acquire(unused, "CAPACITY", 1).Holder)
	predecessor.Stop()

	c = testserver.StartRedisMode(t, cluster.URL()).Dial()
	c.Acquire(lock, "CAPACITY", 1, "LEASE", forever)
	master.MustDo(t, "FLUSHALL")
	if got := retry(c, "SEM.ACQUIRE", lock, "CAPACITY", 1); got != nil {
		t.Errorf("second acquire of the held lock: got %v, want no grant", got)
	}
}

// Data without the key is what a release that gave no names has left.
func TestRedisModeRestoresIntoASnapshotFromBeforeTheDataHadAName(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	for _, command := range [][]any{{"SAVE"}, {"PING"}} {
		earlier := testserver.StartRedisMode(t, r.URL())
		earlier.Dial().MustDo("SEM.DELETE", "oldest")
		earlier.Dial().Want("OK", "SEM.CREATE", "oldest", 1)
		earlier.Stop()
		r.MustDo(t, "DEL", "sem::birth")
		r.MustDo(t, command...)
	}

	lock := newHeldLock(t, r.URL())
	noError(t, r.Restart())
	lock.handOver()
}

func TestRedisModeKeepsItsCopyIfOnlyTheNameChanges(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	r.MustDo(t, "SET", "sem::birth", 1)
	time.Sleep(2 * time.Second) // for a health check
	if log := lock.server.Log(); strings.Contains(log, "other data") {
		t.Errorf("the server has dropped its copy:\n%s", log)
	}
	lock.handOver()
}

func TestRedisModeWarnsIfAServerHasMissedTheRestore(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL())
	servers[1].Dial().Acquire("k", "CAPACITY", 1, "LEASE", forever)
	awaitSameGrants(t, servers...)
	r.Kill()
	servers[1].Kill()
	noError(t, r.RestartEmpty())

	if got := retry(servers[0].Dial(), "SEM.ACQUIRE", "k", "CAPACITY", 1); got != nil {
		t.Errorf("second acquire of the held lock: got %v, want no grant", got)
	}
	wantLogged(t, servers[0], "requests go on without some servers")
}

func TestRedisModeRestoreWritesOnlyWhatWasLost(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	server := testserver.StartRedisMode(t, r.URL(), "--history-interval", "0")
	c := server.Dial()
	for i := range 1000 {
		c.Acquire(i, "CAPACITY", 1, "LEASE", forever)
	}
	r.MustDo(t, "SAVE")
	c.Acquire("lost", "CAPACITY", 1, "LEASE", forever)
	noError(t, r.Restart())
	server.AwaitLog(restored + `","semaphores":1,"permits":1,`)
}

// The roll call after such a restart must not disturb raw clients, or the queue.
func TestRedisModeRestartWithoutALossRestoresNothing(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	lock := newHeldLock(t, r.URL())
	noError(t, r.Restart())
	lock.handOver()
	if log := lock.server.Log(); strings.Contains(log, restored) || strings.Contains(log, lostWrites) {
		t.Errorf("the server has reported a loss:\n%s", log)
	}
}

func TestRedisModeWithoutRestoreStartsAnewAfterEachFlush(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL(), "--redis-no-restore")
	for i := range 10 {
		r.MustDo(t, "FLUSHDB")
		c := servers[i%2].Dial()
		c.Acquire("k", "CAPACITY", 1, "LEASE", forever)
		c.Want(nil, "SEM.ACQUIRE", "k")
	}

	r.MustDo(t, "EVAL", "return redis.call('DEL', unpack(redis.call('KEYS', 'sem:k:*')))", 0)
	servers[0].Dial().Acquire("k", "CAPACITY", 1)
	if log := servers[0].Log(); strings.Contains(log, restored) || !strings.Contains(log, "--redis-no-restore is for tests") {
		t.Errorf("want a warning about the flag, and no restore:\n%s", log)
	}
}

func TestRedisModeServerIsReadyOnlyWithAWholeCopy(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	testserver.StartRedisMode(t, r.URL()).Dial().Acquire("k", "CAPACITY", 1, "LEASE", forever)
	p, url := startProxy(t, r)
	p.Hold("hget")

	server := testserver.Config{Redis: url}.New(t)
	server.Launch()
	testutil.Await(t, func() error {
		conn, err := net.Dial("tcp", server.Addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	c := server.Dial()
	awaitInfo(c, "server", "ready:0")
	p.Restore()
	awaitInfo(c, "server", "ready:1")
	awaitSameGrants(t, server)
}

func TestRedisModeRestoresManyHolders(t *testing.T) {
	t.Parallel()
	const holders = 10_000
	r := redisd.Run(t)
	first := testserver.StartRedisMode(t, r.URL())
	c := first.Dial()
	for batch := range holders / 100 {
		for i := range 100 {
			c.MustSend("SEM.ACQUIRE", "k", "CAPACITY", holders, "HOLDER", fmt.Sprint(batch, "-", i), "LEASE", forever)
		}
		for range 100 {
			c.Granted()
		}
	}
	c.Want(1, "SEM.RELEASE", "k", "77-7")
	first.Stop()

	c = testserver.StartRedisMode(t, r.URL()).Dial()
	r.MustDo(t, "FLUSHDB")
	g, err := resptest.AsGrant(retry(c, "SEM.ACQUIRE", "k"))
	if err != nil || g.Slot != 7707 {
		t.Errorf("got %+v and the error %v, want the free slot 7707", g, err)
	}
	redismode.AwaitPermits(t, r, 0, holders)
}

func TestRedisModeRestoresASemaphoreWhoseKeysWereDeleted(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	r.MustDo(t, "EVAL", "return redis.call('DEL', unpack(redis.call('KEYS', 'sem:k:*')))", 0)
	lock.handOver()
	wantLogged(t, lock.server, restored)
}

func TestRedisModeRawClientsGetPermitsAgainAfterARestore(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "1h").Dial().Want("OK", "SEM.CREATE", "k", 2)
	r.MustDo(t, "FLUSHDB")
	redismode.AwaitPermits(t, r, 2, 0)
}

// These are the two procedures of docs/guides/redis.md.
func TestRedisModeFlushAndBackupTakeEffectWhileAllServersAreStopped(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL())
	whileStopped := func(change func()) *resptest.Client {
		for _, s := range servers {
			s.Stop()
		}
		change()
		servers.Start()
		return servers[0].Dial()
	}
	c := servers[0].Dial()
	c.Want("OK", "SEM.CREATE", "k", 8)
	r.MustDo(t, "SAVE")
	backup, err := os.ReadFile(filepath.Join(r.Dir, "dump.rdb"))
	noError(t, err)
	c.MustDo("SEM.RESIZE", "k", 2)
	c.Acquire("k", "LEASE", forever)

	c = whileStopped(func() {
		r.MustDo(t, "FLUSHDB")
		r.MustDo(t, "SAVE")
	})
	wantError(c, "NOSEM", "SEM.INFO", "k")
	c.Want("OK", "SEM.CREATE", "later", 1)

	c = whileStopped(func() {
		r.Kill()
		noError(t, os.WriteFile(filepath.Join(r.Dir, "dump.rdb"), backup, 0o600))
		noError(t, r.Start())
	})
	noError(t, c.CheckUsage("k", 0, 8, 0))
	c.Want("[0 [k]]", "SEM.SCAN", 0)
	if log := servers[0].Log(); strings.Contains(log, lostWrites) {
		t.Errorf("the server has reported a loss:\n%s", log)
	}
}
