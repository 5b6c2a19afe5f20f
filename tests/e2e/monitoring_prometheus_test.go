package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestMonitoringAlertsPassTheirUnitTests(t *testing.T) {
	if out, err := exec.Command("promtool", "test", "rules", "../../deploy/prometheus/alerts_test.yaml").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// startPrometheus scrapes the jobs, and returns its address.
func startPrometheus(t *testing.T, jobs map[string]testserver.Nodes) string {
	t.Helper()
	config := []byte("global: {scrape_interval: 1s}\nscrape_configs:\n")
	for job, nodes := range jobs {
		config = fmt.Appendf(config, "- job_name: %s\n  static_configs:\n", job)
		for _, n := range nodes {
			config = fmt.Appendf(config, "  - targets: [%q]\n", n.HTTP)
		}
	}
	file := filepath.Join(t.TempDir(), "prometheus.yaml")
	check(t, os.WriteFile(file, config, 0o600))
	addr := testserver.FreeAddr(t)
	cmd := exec.CommandContext(t.Context(), "prometheus", "--log.level=warn",
		"--config.file", file, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", addr)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return addr
}

// hasData returns an error unless a query returns a number.
func hasData(prometheus, query string) error {
	body, err := get("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape("("+query+") >= 0"))
	if err == nil && !strings.Contains(string(body), `"value":`) {
		return fmt.Errorf("no data for %s: %s", query, body)
	}
	return err
}

// extract returns the first group of each match in a file of deploy/.
func extract(t *testing.T, file, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/" + file)
	check(t, err)
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		found = append(found, string(match[1]))
	}
	if len(found) == 0 {
		t.Fatalf("%s does not contain %s", file, pattern)
	}
	return found
}

func TestMonitoringQueriesReturnData(t *testing.T) {
	jobs := deployments(t)
	prometheus := startPrometheus(t, jobs)
	for job, nodes := range jobs {
		c := nodes[0].Dial()
		do(t, c, "SEM.ACQUIRE", "api", "CAPACITY", 1, "HOLDER", "first", "PERSIST")
		do(t, c, "SEM.CREATE", "llm", 0, "BUDGET", 1000, 1000)
		nodes[0].Dial().MustSend("SEM.ACQUIRE", "llm", "WAIT", 600_000)
		variables := strings.NewReplacer("$job", job, "$semaphore", ".*", "$__rate_interval", "1m")
		for _, quoted := range extract(t, "grafana/dashboard.json", `"expr": (".*")`) {
			var query string
			check(t, json.Unmarshal([]byte(quoted), &query))
			if job == "redis" && strings.Contains(query, "semserver_memory_") {
				continue // only cluster mode has a memory quota
			}
			testutil.Await(t, func() error {
				do(t, c, "SEM.ACQUIRE", "api", "WAIT", 50) // quantiles need traffic
				return hasData(prometheus, variables.Replace(query))
			})
		}
	}
	// The servers are healthy, so leave out the thresholds.
	for _, query := range extract(t, "prometheus/alerts.yaml", `expr: (.*?)(?: [<>] [\d.]+)?\n`) {
		testutil.Await(t, func() error { return hasData(prometheus, query) })
	}

	jobs["cluster"][0].Kill()
	jobs["cluster"][1].Kill()
	for _, alert := range []string{"SemserverNoLeader", "SemserverNotReady", "SemserverDown"} {
		query := extract(t, "prometheus/alerts.yaml", alert+`\s+expr: (.*)`)[0]
		testutil.Await(t, func() error { return hasData(prometheus, query) })
	}
}
