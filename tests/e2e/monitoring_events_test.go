package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// causeEvents uses a new semaphore, and returns parts of the lines that must be logged.
func causeEvents(t *testing.T, n *testserver.Node, key string) (want []string) {
	t.Helper()
	worker, admin := n.Dial(), n.Dial()
	succeed(admin, "CLIENT", "SETNAME", "admin")
	byAdmin := fmt.Sprintf(`"user":"default","address":%q`, admin.LocalAddr())
	label := fmt.Sprintf(`"label":%q`, worker.LocalAddr())
	expect := func(level, message string, fields ...string) {
		want = append(want, fmt.Sprintf(`"level":%q,"msg":%q,"semaphore":%q,%s`, level, message, key, strings.Join(fields, ",")))
	}
	var token any // of the last grant
	acquire := func(holder string, lease int) string {
		reply := succeed(worker, "SEM.ACQUIRE", key, "CAPACITY", 1, "HOLDER", holder, "OWNER", "p1", "LEASE", lease, "WAIT", 60000)
		token = reply.([]any)[1]
		grant := fmt.Sprintf(`"holder":%q,"token":%d`, holder, token)
		expect("GRANT", "granted", grant, label)
		return grant
	}

	expect("INFO", "lease expired", acquire("crashed", 200), label, `"permits":1,"held_ms":200`)
	expect("GRANT", "released", acquire("own", 60000))
	succeed(admin, "SEM.RELEASE", key, "own") // the name of the connection does not matter
	expect("INFO", "released by force", acquire("stuck", 60000), label, byAdmin)
	succeed(admin, "SEM.RELEASE", key, "stuck", "FORCE")
	expect("INFO", "released by force", acquire("listed", 60000), label, byAdmin)
	succeed(admin, "SEM.RELEASE", key, "listed", "FORCE", "TOKEN", token)
	expect("INFO", "resized", `"capacity":5,"in_use":0`, byAdmin)
	succeed(admin, "SEM.RESIZE", key, 5)
	expect("INFO", "resized", `"capacity":5,"in_use":0,"max_hold_ms":0,"budget":900,"budget_period_ms":60000`, byAdmin)
	succeed(admin, "SEM.RESIZE", key, 5, "MAXHOLD", 0, "BUDGET", 900, 60000)
	expect("INFO", "lease deleted", acquire("last", 60000), label)
	expect("INFO", "deleted", `"force":true`, byAdmin)
	succeed(admin, "SEM.DELETE", key, "FORCE")
	succeed(admin, "SEM.DELETE", key, "FORCE") // changes nothing, so it is no event
	return want
}

func TestMonitoringEachEventIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for mode, nodes := range startBothModes(t, "--log-level", "grant") {
		var want []string
		for i, n := range nodes {
			want = append(want, causeEvents(t, n, fmt.Sprint("s", i))...)
		}
		var logs strings.Builder
		for i, n := range nodes {
			// The log is ordered, so all earlier events precede this one.
			succeed(n.Dial(), "SEM.ACQUIRE", fmt.Sprint("end", i), "CAPACITY", 1)
			n.AwaitLog(`"semaphore":"end`)
			logs.WriteString(n.Log())
		}
		for _, line := range want {
			if got := strings.Count(logs.String(), line); got != 1 {
				t.Fatalf("%s: logged %d times: %s\n%s", mode, got, line, &logs)
			}
		}
	}
}

func TestMonitoringLogsTheChangeOfAGroup(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	semctlOutput(t, n.Addr, "create llm 5")

	n.Dial().Do("SEM.GROUP", "missing", "acme", "LIMIT", 0)
	semctlOutput(t, n.Addr, "group llm acme --limit 0")
	semctlOutput(t, n.Addr, "group llm acme --reset --weight 2 --budget 900/1m")

	const subject = `"msg":"group changed","semaphore":"llm","group":"acme",`
	n.AwaitLog(subject + `"limit":0,"user":"default"`)
	n.AwaitLog(subject + `"reset":true,"weight":2,"budget":900,"budget_period_ms":60000,`)
	if strings.Contains(n.Log(), `"semaphore":"missing"`) {
		t.Errorf("a request that has failed is logged:\n%s", n.Log())
	}
}

func TestMonitoringReplayLogsNoEvents(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	causeEvents(t, n, "s")
	n.AwaitLog("lease expired")
	n.Kill()
	if strings.Contains(n.Log(), "granted") {
		t.Errorf("the default level shows grants:\n%s", n.Log())
	}
	n.Start()
	n.Stop()
	if strings.Contains(n.Log(), `"semaphore"`) {
		t.Errorf("events after a restart:\n%s", n.Log())
	}
}

func TestMonitoringToolsMarkAForcedRelease(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--log-level", "grant")
	c := n.Dial()
	acquire := func(holder string) int64 { return c.Acquire("s", "CAPACITY", 1, "HOLDER", holder).Token }
	semctlRelease := func(args ...string) {
		args = append([]string{"--addr", n.Addr, "release", "s"}, args...)
		noError(t, exec.Command(testserver.Build(t, "cmd/semctl"), args...).Run())
	}
	awaitEvent := func(message, holder string) {
		line := fmt.Sprintf(`"msg":%q,"semaphore":"s","holder":%q`, message, holder)
		n.AwaitLog(line)
	}

	token := acquire("stuck")
	semctlRelease("stuck", "--token", fmt.Sprint(token))
	awaitEvent("released by force", "stuck")

	acquire("script")
	semctlRelease("script", "--own")
	awaitEvent("released", "script")

	body := fmt.Sprintf(`{"holder": "listed", "token": %d, "force": true}`, acquire("listed"))
	response, err := http.Post("http://"+n.HTTP+"/v1/semaphores/s/release", "application/json", strings.NewReader(body))
	noError(t, err)
	response.Body.Close()
	awaitEvent("released by force", "listed")
}
