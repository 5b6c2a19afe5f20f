package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeStandaloneDeployment(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	checkRedisDeployment(t, "standalone", r.URL(), r, []*redisd.Server{r})
}

func TestRedisModeSentinelDeployment(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	checkRedisDeployment(t, "sentinel", s.URL(), s.Servers[0], s.Servers)
}

func TestRedisModeClusterDeployment(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	master, err := c.Owner("k")
	if err != nil {
		t.Fatal(err)
	}
	checkRedisDeployment(t, "cluster", c.URL(), master, c.Servers)
}

// A Cluster node that has all slots, and no INFO to give it away, acts like the proxy of a sharded service.
func TestRedisModeShardedRedisBehindOneAddress(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, "--cluster-enabled", "yes", "--rename-command", "INFO", "")
	r.MustDo(t, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	testutil.Await(t, func() error {
		_, err := r.Do("GET", "k")
		return err
	})

	server := testserver.Config{Redis: r.URL()}.New(t)
	server.Launch("--redis-timeout", "10s") // after a timeout, the server would start and wait for Redis
	server.AwaitFailure("CROSSSLOT", "--redis-prefix '{sem}:'")

	servers := redismode.StartServers(t, 2, r.URL(), "--redis-prefix", "{sem}:", "--reconcile-every", "100ms", "--reconcile-grace", "100ms")
	c := servers[0].Dial()
	c.Want("OK", "SEM.CREATE", "k", 1)
	r.MustDo(t, "RPOP", "{sem}:k:permits")
	c.Acquire("k", "HOLDER", "a", "WAIT", redismode.Forever) // the reconciler has restored the permit
	waiter := redismode.Enqueue(t, servers[1], "b")
	c.Want(1, "SEM.RELEASE", "k", "a")
	waiter.Granted()
}

// Some managed Clusters ignore the flag that lets a function write to another hash slot.
func TestRedisModeNamesThePrefixIfCallsMustDeclareAllKeys(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	const flag = "'allow-cross-slot-keys', "
	strict := testserver.Config{Redis: c.URL(), Binary: testserver.PatchServer(t, flag, strings.Repeat(" ", len(flag)))}

	server := strict.New(t)
	server.Launch("--redis-timeout", "10s")
	server.AwaitFailure("--redis-prefix '{sem}:'")

	strict.Flags = []string{"--redis-prefix", "{sem}:"}
	strict.Start(t).Dial().Acquire("k", "CAPACITY", 1)
}

func TestRedisModeNamesThePrefixIfItsKeysAreForbidden(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	r.MustDo(t, "ACL", "SETUSER", "default", "resetkeys", "~sem:*")

	server := testserver.Config{Redis: r.URL()}.New(t)
	server.Launch("--redis-timeout", "10s", "--redis-prefix", "{sem}:")
	server.AwaitFailure("NOPERM", "keys that start with --redis-prefix")
}

func TestRedisModeNeedsExactlyTheDocumentedCommands(t *testing.T) {
	t.Parallel()
	needed := strings.Fields(docpage.CoveredBlocks(t, "../../docs/guides/redis.md", 1)[0])

	for _, command := range needed {
		t.Run("without "+command, func(t *testing.T) {
			server := testserver.Config{Redis: runRedisWithout(t, command).URL()}.New(t)
			server.Launch("--redis-timeout", "10s") // after a timeout, the server would start and wait for Redis
			if command == "FCALL" || command == "FUNCTION" {
				server.AwaitFailure("Redis functions are required", "cluster mode needs no Redis")
			} else {
				server.AwaitFailure()
			}

			named := regexp.MustCompile(`(?i)command '?` + command + `\b`)
			if !named.MatchString(server.Log()) {
				t.Error("the log does not name the command")
			}
		})
	}

	t.Run("with all others removed", func(t *testing.T) {
		var others []string
		for _, entry := range redisd.Run(t).MustDo(t, "COMMAND").([]any) {
			info := entry.([]any) // name, arity, flags, …
			command := strings.ToUpper(info[0].(string))

			// Redis refuses to rename the command of a module, such as VCARD in Redis 8.
			fromModule := slices.Contains(info[2].([]any), any(resptest.Simple("module")))
			if !fromModule && !slices.Contains(needed, command) {
				others = append(others, command)
			}
		}
		checkWithoutOptionalCommands(t, runRedisWithout(t, others...).URL())
	})

	// These deployments need more commands for themselves, so an ACL blocks them only for our user.
	rules := []any{"ACL", "SETUSER", "semserver", "on", ">secret", "~sem:*", "+cluster|slots"}
	for _, command := range needed {
		rules = append(rules, "+"+command)
	}
	rules = append(rules, "-function", "+function|load")
	checkAsUser := func(t *testing.T, url string, nodes []*redisd.Server) {
		for _, r := range nodes {
			r.MustDo(t, rules...)
		}
		checkWithoutOptionalCommands(t, strings.Replace(url, "://", "://semserver:secret@", 1))
	}

	t.Run("with all others forbidden on a Cluster", func(t *testing.T) {
		t.Parallel()
		cluster := redisd.RunCluster(t)
		checkAsUser(t, cluster.URL(), cluster.Servers)
	})
	t.Run("with all others forbidden behind Sentinels", func(t *testing.T) {
		t.Parallel()
		sentinels := redisd.RunSentinels(t)
		checkAsUser(t, sentinels.URL(), sentinels.Servers)
	})
}

// If only a part of a transaction worked, the reconciler could restore the permit of a raw client that is alive.
func TestRedisModeRestoresAPermitOnlySlowlyWithoutTransactions(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"WATCH", "MULTI", "EXEC"} {
		t.Run(command, func(t *testing.T) {
			r := runRedisWithout(t, command)
			server := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", "100ms")
			c := server.Dial()
			c.Want("OK", "SEM.CREATE", "k", 1)

			redismode.DialRaw(t, r).Leak()
			server.AwaitLog("does not have the command " + command)
			c.Acquire("k", "WAIT", redismode.Forever) // the rule for a busy semaphore needs no transaction
		})
	}
}

func TestRedisModeWarnsThatRawClientsCanStarveTheQueue(t *testing.T) {
	t.Parallel()
	r := runRedisWithout(t, "BLMOVE")
	servers := redismode.StartServers(t, 1, r.URL())
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 1, Clients: 2})
	l.AddRawClients(r, 3)
	servers[0].AwaitLog("Redis rejects BLMOVE")
	l.Stop()
}

// runRedisWithout runs a Redis that does not know these commands, like a managed service.
func runRedisWithout(t *testing.T, commands ...string) *redisd.Server {
	var settings []string
	for _, command := range commands {
		settings = append(settings, "--rename-command", command, "")
	}
	return redisd.Run(t, settings...)
}

// checkWithoutOptionalCommands exercises a Redis that allows only the commands that semserver needs.
func checkWithoutOptionalCommands(t *testing.T, url string) {
	servers := redismode.StartServers(t, 2, url, "--reconcile-every", "100ms")
	servers[0].AwaitLog("cannot read INFO")
	servers[0].AwaitLog("cannot subscribe")

	c := servers[0].Dial()
	c.Acquire("k", "HOLDER", "a", "CAPACITY", 1, "LEASE", redismode.Forever)
	waiter := redismode.Enqueue(t, servers[1], "b")
	c.Want(1, "SEM.RELEASE", "k", "a")
	waiter.Granted()
	c.Want(1, "SEM.DELETE", "k", "FORCE")

	checkCommandsOnThreeMasters(c)

	c.Want("OK", "SEM.CREATE", "idle", 1, "IDLE", 1000)
	testutil.Until(t, "the reconciler has deleted the idle semaphore", func() bool { return len(scanAll(c)) == 0 })
}

// checkRedisDeployment exercises a deployment with only the permissions that docs/guides/redis.md lists.
// The master is the node that stores k.
func checkRedisDeployment(t *testing.T, kind, url string, master *redisd.Server, nodes []*redisd.Server) {
	servers := redismode.StartAsDocumentedUser(t, url, nodes, "--reconcile-every", "100ms", "--reconcile-grace", "1s")
	c := servers[0].Dial()
	c.Want("OK", "SEM.CREATE", "k", 1)

	master.MustDo(t, "FUNCTION", "FLUSH") // the servers must be allowed to load their library again
	checkWakeUp(t, servers)
	redismode.AwaitPermits(t, master, 1, 0)
	checkRawClients(t, servers, master)

	testutil.Until(t, "INFO shows the deployment as up", func() bool {
		info := resptest.InfoFields(c.MustDo("INFO", "redis"))
		return info["redis_deployment"] == kind && info["redis_state"] == "up"
	})
	for _, subcommand := range []string{"LIST", "SNAPSHOT"} {
		c.MustSend("SEM.NODE", subcommand)
		c.WantError("ERR")
	}
	c.Want(1, "SEM.DELETE", "k")
	checkCommandsOnThreeMasters(c)

	c.Want("OK", "SEM.CREATE", "k", 1, "IDLE", 1000)
	raw := redismode.DialRaw(t, master)
	testutil.Until(t, "the reconciler has deleted the idle semaphore", func() bool { return raw.MustDo("EXISTS", raw.Permits) == int64(0) })

	for _, r := range nodes {
		if denied := r.MustDo(t, "ACL", "LOG").([]any); len(denied) > 0 {
			t.Errorf("Redis denied commands: %v", denied)
		}
	}
}

// checkWakeUp checks that a release at one server wakes a waiter at another. With polling alone, the ten
// handovers would take five seconds.
func checkWakeUp(t *testing.T, servers testserver.Nodes) {
	c := servers[0].Dial()
	testutil.Within(t, 2*time.Second, func() time.Duration {
		var total time.Duration
		for range 10 {
			c.Acquire("k", "HOLDER", "a", "WAIT", redismode.Forever)
			waiter := redismode.Enqueue(t, servers[1], "b")

			start := time.Now()
			c.Want(1, "SEM.RELEASE", "k", "a")
			waiter.Granted()
			total += time.Since(start)

			waiter.Want(1, "SEM.RELEASE", "k", "b")
		}
		return total
	})
}

// checkRawClients makes the servers compete with raw clients, and the reconciler clean up after them.
func checkRawClients(t *testing.T, servers testserver.Nodes, master *redisd.Server) {
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 1, Clients: 2})
	l.AddRawClients(master, 3)
	l.AwaitRawGrants(10)
	testutil.Until(t, "a server has called BLMOVE", func() bool { return master.Calls("blmove") > 0 })
	l.AwaitGrants(10)
	l.Stop()

	raw := redismode.DialRaw(t, master)
	if err := raw.Take("crashed", time.Millisecond); err != nil {
		t.Fatal(err)
	}
	raw.Leak()
	redismode.AwaitPermits(t, master, 1, 0)
}

// checkCommandsOnThreeMasters runs the semaphore commands on keys that a Redis Cluster stores on three different masters.
func checkCommandsOnThreeMasters(c *resptest.Client) {
	keys := []string{"a", "b", "c"}
	for _, key := range keys {
		g := c.Acquire(key, "CAPACITY", 1, "LEASE", redismode.Forever)
		c.Want(redismode.Forever, "SEM.RENEW", key, g.Holder)
		c.Want(1, "SEM.CHECK", key, g.Holder, g.Token)
		c.Want(nil, "SEM.ACQUIRE", key, "WAIT", 10)
		c.Want(0, "SEM.CANCEL", key, "unknown")
		c.Want(0, "SEM.RECONCILE", key)
		c.Want("[2 1 1]", "SEM.RESIZE", key, 2)
		if got := fmt.Sprint(c.MustDo("SEM.HOLDERS", key)); !strings.Contains(got, g.Holder) {
			c.Errorf("holders of %s: got %s, want %s", key, got, g.Holder)
		}
	}
	if got := scanAll(c); !slices.Equal(got, keys) {
		c.Errorf("SEM.SCAN: got %v, want %v", got, keys)
	}
	for _, key := range keys {
		c.Want(1, "SEM.DELETE", key, "FORCE")
	}
}

// scanAll returns the sorted names of all semaphores.
func scanAll(c *resptest.Client) (names []string) {
	c.Helper()
	for cursor := "0"; ; {
		reply := c.MustDo("SEM.SCAN", cursor)
		page, ok := reply.([]any)
		if !ok {
			c.Fatalf("SEM.SCAN: got %v, want a page", reply)
		}
		for _, name := range page[1].([]any) {
			names = append(names, name.(string))
		}
		if cursor = fmt.Sprint(page[0]); cursor == "0" {
			slices.Sort(names)
			return names
		}
	}
}
