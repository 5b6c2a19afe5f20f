package e2e

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// replica is a running "semctl proxy".
type replica struct {
	*process.Process
	addr string // for callers
}

// startReplica starts a proxy on a free port, and waits until it listens.
func startReplica(t *testing.T, semserver, upstream string, flags ...string) *replica {
	t.Helper()
	args := append([]string{"proxy", "--json", "--addr", semserver, "--upstream", upstream, "--listen", "0"}, flags...)
	cmd := exec.Command(testserver.Build(t, "cmd/semctl"), args...)

	var listening struct{ Msg, Listen string }
	p, err := process.Start(cmd, func(line string) bool {
		return json.Unmarshal([]byte(line), &listening) == nil && listening.Msg == "listening"
	})
	check(t, err)
	t.Cleanup(func() {
		p.Kill()
		testserver.CheckLog(t, "proxy", p.Log())
		if t.Failed() {
			t.Logf("log of a proxy:\n%s", p.Log())
		}
	})
	check(t, p.AwaitReady())

	if !strings.HasPrefix(listening.Listen, "127.0.0.1:") {
		t.Fatalf("the proxy listens on %s, want loopback", listening.Listen)
	}
	return &replica{Process: p, addr: listening.Listen}
}

func (r *replica) url() string { return "http://" + r.addr }

// await waits until a field in SEM.INFO of the semaphore "llm" has the given value.
func await(t *testing.T, node *testserver.Node, field string, want int64) {
	t.Helper()
	c := node.Dial()
	defer c.Close()
	testutil.Until(t, field+" has the expected value", func() bool { return c.Info("llm")[field] == want })
}
