package tests

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
	"github.com/semserver/semserver/tests/internal/user"
)

// patience is how long a test waits for what must happen.
const patience = user.Patience

// binary is the server under test, built once for all tests.
var binary string

func TestMain(m *testing.M) { os.Exit(buildAndRun(m)) }

func buildAndRun(m *testing.M) int {
	testutil.ResetSignals()
	folder, err := os.MkdirTemp("", "semserver-tests-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(folder)
	if binary, err = node.Build(folder, buildFlags()...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// start runs a node on a fresh data directory for the length of the test.
func start(t *testing.T, flags ...string) *node.Node {
	t.Helper()
	n := startOn(t, "127.0.0.1:0", t.TempDir(), flags...)
	t.Cleanup(func() { stop(t, n) })
	return n
}

// startOn runs a node on this address and data directory. The caller ends it.
func startOn(t *testing.T, addr, data string, flags ...string) *node.Node {
	t.Helper()
	n, err := node.Start(binary, addr, data, flags...)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// stop ends a node gracefully.
func stop(t *testing.T, n *node.Node) {
	t.Helper()
	if err := n.Stop(); err != nil {
		t.Errorf("exit: got %v, want status 0\n%s", err, n.Log())
	}
	sound(t, n)
}

// kill ends a node without warning.
func kill(t *testing.T, n *node.Node) {
	t.Helper()
	n.Kill()
	sound(t, n)
}

// sound checks that a node has complained of no fault of its own.
func sound(t *testing.T, n *node.Node) {
	t.Helper()
	for _, fault := range []string{"DATA RACE", "panic:", "goroutine 1 ["} {
		if strings.Contains(n.Log(), fault) {
			t.Fatalf("log contains %q:\n%s", fault, n.Log())
		}
	}
}

// client is a user of a node.
type client struct{ *user.Client }

// dial connects for the length of the test.
func dial(t *testing.T, n *node.Node) *client {
	t.Helper()
	return &client{user.Dial(t, n.Addr)}
}
