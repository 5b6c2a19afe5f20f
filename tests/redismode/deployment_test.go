package redismode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestStandaloneDeployment(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	testDeployment(t, "standalone", r.URL(), r, []*redisd.Server{r})
}

func TestSentinelDeployment(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	testDeployment(t, "sentinel", s.URL(), s.Servers[0], s.Servers)
}

func TestClusterDeployment(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	testDeployment(t, "cluster", c.URL(), clusterMaster(t, c), c.Servers)
}

// testDeployment exercises a deployment with only the permissions that docs/guides/redis.md lists.
// The master is the node that stores k.
func testDeployment(t *testing.T, kind, url string, master *redisd.Server, nodes []*redisd.Server) {
	flags := append(createDocumentedUser(t, nodes), "--reconcile-every", "100ms", "--reconcile-grace", "1s")
	f := newFixture(t, url, flags...)
	f.handOver()
	awaitPermits(t, master, 1, 0)

	servers := []*server{f.server, startServer(t, url, flags...)}
	flushScripts(t, master)
	testWakeUp(t, servers)
	testRawClients(t, servers, master)

	c := f.holder
	c.awaitInfo("redis", "redis_deployment:"+kind)
	c.awaitInfo("redis", "redis_state:up")
	c.wantError("ERR", "SEM.NODE", "LIST")
	c.wantError("ERR", "SEM.NODE", "SNAPSHOT")
	c.Want(1, "SEM.DELETE", "k")
	testCommands(c)
	c.Want("OK", "SEM.CREATE", "k", 1, "IDLE", 1000)
	raw := dialRaw(t, master)
	testutil.Until(t, "the reconciler has deleted the idle semaphore", func() bool { return raw.MustDo("EXISTS", raw.permits) == int64(0) })

	for _, r := range nodes {
		if denied := redisDo(t, r, "ACL", "LOG").([]any); len(denied) > 0 {
			t.Errorf("Redis denied commands: %v", denied)
		}
	}
}

// testWakeUp checks that a release at one server wakes a waiter at another. With polling alone, the ten
// handovers would take five seconds.
func testWakeUp(t *testing.T, servers []*server) {
	c := servers[0].dial()
	eventuallyWithin(t, time.Second, func() time.Duration {
		start := time.Now()
		for range 10 {
			c.Acquire("k", "HOLDER", "a", "WAIT", forever)
			waiter := servers[1].enqueue("b")
			c.Want(1, "SEM.RELEASE", "k", "a")
			waiter.Granted()
			waiter.Want(1, "SEM.RELEASE", "k", "b")
		}
		return time.Since(start)
	})
}

// testRawClients makes the servers compete with raw clients, and the reconciler clean up after them.
func testRawClients(t *testing.T, servers []*server, master *redisd.Server) {
	l := startLoad(t, servers, loadConfig{capacity: 1, clients: 2})
	l.addRawClients(master, 3)
	l.awaitIncrease(&l.rawGrants, 10)
	testutil.Until(t, "a server has called BLMOVE", func() bool { return commandCalls(master, "blmove") > 0 })
	l.awaitGrants(10)
	l.stop()

	raw := dialRaw(t, master)
	must(t, raw.acquire("crashed", time.Millisecond))
	raw.leak()
	awaitPermits(t, master, 1, 0)
}

// testCommands runs the semaphore commands on keys that a Redis Cluster stores on three different masters.
func testCommands(c *client) {
	keys := []string{"a", "b", "c"}
	for _, key := range keys {
		g := c.Acquire(key, "CAPACITY", 1, "LEASE", forever)
		c.Want(forever, "SEM.RENEW", key, g.Holder)
		c.Want(nil, "SEM.ACQUIRE", key, "WAIT", 10)
		c.Want(0, "SEM.CANCEL", key, "unknown")
		c.Want(0, "SEM.RECONCILE", key)
		c.Want("[2 1 1]", "SEM.RESIZE", key, 2)
		if got := fmt.Sprint(c.MustDo("SEM.HOLDERS", key)); !strings.Contains(got, g.Holder) {
			c.Errorf("holders of %s: got %s, want %s", key, got, g.Holder)
		}
	}
	if got := c.scan(); !slices.Equal(got, keys) {
		c.Errorf("SEM.SCAN: got %v, want %v", got, keys)
	}
	for _, key := range keys {
		c.Want(1, "SEM.DELETE", key, "FORCE")
	}
}

// scan returns the sorted names of all semaphores.
func (c *client) scan() (names []string) {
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

// createDocumentedUser runs the ACL SETUSER command of docs/guides/redis.md on every node, and returns the flags
// that log in as that user.
func createDocumentedUser(t *testing.T, nodes []*redisd.Server) []string {
	t.Helper()
	doc, err := os.ReadFile("../../docs/guides/redis.md")
	must(t, err)
	_, rules, found := strings.Cut(string(doc), "ACL SETUSER semserver ")
	if !found {
		t.Fatal("docs/guides/redis.md has no ACL SETUSER command")
	}
	rules, _, _ = strings.Cut(rules, "\n")
	command := []any{"ACL", "SETUSER", "semserver"}
	for rule := range strings.FieldsSeq(rules) {
		command = append(command, rule)
	}
	for _, r := range nodes {
		redisDo(t, r, command...)
	}
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte("PASSWORD\n"), 0o600))
	return []string{"--redis-username", "semserver", "--redis-password-file", file}
}
