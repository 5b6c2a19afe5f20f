package monitoring

import (
	"io"
	"log"
	"net/http"
	"os"
	"testing"

	"github.com/semserver/semserver/internal/testutil/redisd"
	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// binary is the path of semserver, built once for all tests.
var binary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "semserver-monitoring-")
	if err != nil {
		log.Panic(err)
	}
	defer os.RemoveAll(dir)
	if binary, err = node.Build(dir); err != nil {
		log.Panic(err)
	}
	m.Run()
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startNode(t testing.TB, data string, flags ...string) *node.Node {
	t.Helper()
	n, err := node.Start(binary, "127.0.0.1:0", data, flags...)
	check(t, err)
	t.Cleanup(n.Kill)
	return n
}

// deployments starts several servers in each mode.
func deployments(t testing.TB, flags ...string) map[string][]*node.Node {
	t.Helper()
	// An election could lose an event.
	trio, err := node.StartTrio(binary, t.TempDir(), append([]string{"--election-timeout", "2s"}, flags...)...)
	check(t, err)
	t.Cleanup(trio.Kill)
	flags = append(flags, "--redis", redisd.Run(t).URL())
	return map[string][]*node.Node{"cluster": trio.Nodes, "redis": {startNode(t, "", flags...), startNode(t, "", flags...)}}
}

func dial(t testing.TB, n *node.Node) *resptest.Conn {
	t.Helper()
	c, err := resptest.Dial(n.Addr)
	check(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func do(t testing.TB, c *resptest.Conn, args ...any) any {
	t.Helper()
	reply, err := c.Do(args...)
	check(t, err)
	if rejected, ok := reply.(resptest.Error); ok {
		t.Fatalf("%v: %v", args, rejected)
	}
	return reply
}

func get(url string) ([]byte, error) {
	response, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
