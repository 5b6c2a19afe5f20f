package redismode

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// Forever is a LEASE or WAIT, in milliseconds, that outlasts every test.
const Forever = 600_000

// StartServers starts n servers that share the Redis at url.
func StartServers(t *testing.T, n int, url string, flags ...string) testserver.Nodes {
	t.Helper()
	servers := make(testserver.Nodes, n)
	for i := range servers {
		servers[i] = testserver.StartRedisMode(t, url, flags...)
	}
	return servers
}

// Enqueue sends an acquire for k that neither times out nor expires. It returns the waiter's connection once the holder
// is in the queue.
func Enqueue(t *testing.T, server *testserver.Node, holder string, options ...any) *resptest.Client {
	t.Helper()
	waiter := server.Dial()
	acquire := []any{"SEM.ACQUIRE", "k", "HOLDER", holder, "WAIT", Forever, "LEASE", Forever}
	waiter.MustSend(append(acquire, options...)...)

	observer := server.Dial()
	defer observer.Close()
	testutil.Until(t, holder+" is queued", func() bool { return slices.Contains(observer.Waiters("k"), holder) })
	return waiter
}

// Unavailable reports whether a reply is one of the errors that clients get during a Redis outage.
func Unavailable(reply any) bool {
	return resptest.IsError(reply, "CLUSTERDOWN") || resptest.IsError(reply, "UNCERTAIN")
}

// StartAsDocumentedUser runs the ACL SETUSER command of docs/guides/redis.md on every node, and starts two servers that
// log in as that user. The test's folder must be directly below tests/.
func StartAsDocumentedUser(t *testing.T, url string, nodes []*redisd.Server, flags ...string) testserver.Nodes {
	t.Helper()
	doc, err := os.ReadFile("../../docs/guides/redis.md")
	if err != nil {
		t.Fatal(err)
	}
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
		r.MustDo(t, command...)
	}

	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("PASSWORD\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	url = strings.Replace(url, "://", "://semserver@", 1)
	return StartServers(t, 2, url, append(flags, "--redis-password-file", file)...)
}
