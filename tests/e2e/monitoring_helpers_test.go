package e2e

import (
	"io"
	"net/http"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// deployments starts several servers in each mode.
func deployments(t testing.TB, flags ...string) map[string]testserver.Nodes {
	t.Helper()
	// An election could lose an event.
	cluster := testserver.StartCluster(t, 3, append([]string{"--election-timeout", "2s"}, flags...)...)
	url := redisd.Run(t).URL()
	return map[string]testserver.Nodes{
		"cluster": cluster.Nodes,
		"redis":   {testserver.StartRedisMode(t, url, flags...), testserver.StartRedisMode(t, url, flags...)},
	}
}

func do(t testing.TB, c *resptest.Client, args ...any) any {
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
