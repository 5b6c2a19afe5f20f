package redismode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/tests/redisd"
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

// testDeployment exercises a deployment with only the permissions that docs/redis.md lists.
// The master is the node that stores k.
func testDeployment(t *testing.T, kind, url string, master *redisd.Server, nodes []*redisd.Server) {
	flags := append(createDocumentedUser(t, nodes), "--reconcile-every", "100ms", "--reconcile-grace", "1s")
	f := newFixture(t, url, flags...)
	f.handOver()
	awaitPermits(t, master, 1, 0)

	c := f.holder
	c.awaitInfo("redisbackend", "redis_deployment:"+kind)
	c.awaitInfo("redisbackend", "redis_state:up")
	c.wantError("ERR", "SEM.NODE", "LIST")
	c.wantError("ERR", "SEM.NODE", "SNAPSHOT")
	c.Want(1, "SEM.DELETE", "k")
	testCommands(c)

	for _, r := range nodes {
		if denied := redisDo(t, r, "ACL", "LOG").([]any); len(denied) > 0 {
			t.Errorf("Redis denied commands: %v", denied)
		}
	}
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
		if got := fmt.Sprint(c.Ask("SEM.HOLDERS", key)); !strings.Contains(got, g.Holder) {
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
		reply := c.Ask("SEM.SCAN", cursor)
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

// createDocumentedUser runs the ACL SETUSER command of docs/redis.md on every node, and returns the flags
// that log in as that user.
func createDocumentedUser(t *testing.T, nodes []*redisd.Server) []string {
	t.Helper()
	doc, err := os.ReadFile("../../docs/redis.md")
	must(t, err)
	_, rules, found := strings.Cut(string(doc), "ACL SETUSER semserver ")
	if !found {
		t.Fatal("docs/redis.md has no ACL SETUSER command")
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
