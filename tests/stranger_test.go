package tests

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
)

// withPassword starts a node that asks for the password "sesame".
func withPassword(t *testing.T, flags ...string) *node.Node {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, append([]string{"--password-file", file}, flags...)...)
}

// figure reads a number out of INFO.
func (c *client) figure(section, name string) (n int) {
	c.Helper()
	text := fmt.Sprint(c.Ask("INFO", section))
	_, rest, _ := strings.Cut(text, "\n"+name+":")
	if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
		c.Fatalf("INFO %s: no %s in %q: %v", section, name, text, err)
	}
	return n
}

// strangers opens connections and sends the same on each.
func strangers(t *testing.T, n *node.Node, number int, send string) {
	t.Helper()
	for range number {
		c, err := net.Dial("tcp", n.Addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if _, err := c.Write([]byte(send)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestThousandsWhoHaveNotLoggedInCostLittle(t *testing.T) {
	t.Parallel()
	const crowd = 1000
	n := withPassword(t)
	admin := dial(t, n)
	admin.Want("OK", "AUTH", "sesame")
	before := admin.figure("memory", "used_memory_rss")

	strangers(t, n, crowd, "")
	strangers(t, n, crowd, "*10\r\n$7155\r\n"+strings.Repeat("x", 7154))
	testutil.Until(t, "all are connected", func() bool { return admin.figure("clients", "connected_clients") == 1+2*crowd })

	// A goroutine's stack, what the kernel is asked with, and one buffer; garbage may be as much again.
	const each = 64 << 10
	used := admin.figure("memory", "used_memory_rss") - before
	t.Logf("%d bytes for each of %d", used/(2*crowd), 2*crowd)
	if used > 2*crowd*each {
		t.Errorf("%d cost %d bytes each, want at most %d", 2*crowd, used/(2*crowd), each)
	}
	admin.Want("PONG", "PING")
}
