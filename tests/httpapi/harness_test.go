package httpapi

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// testTimeout limits the wait for anything that must happen.
const testTimeout = resptest.Timeout

// binary is the path of the server, which is built once for all tests.
var binary string

func TestMain(m *testing.M) { os.Exit(buildAndRun(m)) }

func buildAndRun(m *testing.M) int {
	testutil.ResetSignals()
	dir, err := os.MkdirTemp("", "semserver-tests-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if binary, err = node.Build(dir, buildFlags()...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// start starts a node on an empty data directory and stops it when the test ends.
func start(t *testing.T, flags ...string) *node.Node {
	t.Helper()
	n := startOn(t, "127.0.0.1:0", t.TempDir(), flags...)
	t.Cleanup(func() { stop(t, n) })
	return n
}

// startOn starts a node on the given address and data directory. The caller must stop it.
func startOn(t *testing.T, addr, data string, flags ...string) *node.Node {
	t.Helper()
	n, err := node.Start(binary, addr, data, flags...)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// stop shuts a node down gracefully and checks its exit status.
func stop(t *testing.T, n *node.Node) {
	t.Helper()
	if err := n.Stop(); err != nil {
		t.Errorf("exit: got %v, want status 0\n%s", err, n.Log())
	}
	wantNoCrash(t, n)
}

// kill sends SIGKILL to a node.
func kill(t *testing.T, n *node.Node) {
	t.Helper()
	n.Kill()
	wantNoCrash(t, n)
}

// wantNoCrash checks a node's log for panics and data races.
func wantNoCrash(t *testing.T, n *node.Node) {
	t.Helper()
	for _, fault := range []string{"DATA RACE", "panic:", "goroutine 1 ["} {
		if strings.Contains(n.Log(), fault) {
			t.Fatalf("log contains %q:\n%s", fault, n.Log())
		}
	}
}

// client is a connection whose errors fail the test.
type client struct{ *resptest.Client }

// dial opens a connection that is closed when the test ends.
func dial(t *testing.T, n *node.Node) *client {
	t.Helper()
	return &client{resptest.NewClient(t, n.Addr)}
}

// awaitQueue waits until the queue consists of these holders, in this order.
func (c *client) awaitQueue(key string, holders ...string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		page, ok := c.MustDo("SEM.WAITERS", key).([]any)
		if !ok {
			return fmt.Errorf("got %v, want a page", page)
		}
		var got []string
		for _, w := range page[1].([]any) {
			got = append(got, fmt.Sprint(w.([]any)[0]))
		}
		if fmt.Sprint(got) != fmt.Sprint(holders) {
			return fmt.Errorf("queue: got %v, want %v", got, holders)
		}
		return nil
	})
}

// awaitReconnects waits until the semaphore has no disconnected waiters.
func (c *client) awaitReconnects(key string) {
	c.Helper()
	testutil.Until(c.TB, "all waiters have reconnected", func() bool { return c.Info(key)["lost_node_waiters"] == 0 })
}

// awaitWaiters waits until key has n waiters.
func awaitWaiters(t *testing.T, c *client, key string, n int64) {
	t.Helper()
	testutil.Await(t, func() error {
		if got := c.Info(key)["waiters"]; got != n {
			return fmt.Errorf("waiters: got %d, want %d", got, n)
		}
		return nil
	})
}
