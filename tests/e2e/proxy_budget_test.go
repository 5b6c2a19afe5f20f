package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// callAs sends a request of a tenant through a proxy. It returns when the response begins.
func callAs(t *testing.T, r *replica, tenant string) *http.Response {
	t.Helper()
	request := must(http.NewRequestWithContext(t.Context(), http.MethodPost, r.url(), nil))
	request.Header.Set("X-Tenant", tenant)

	caller := &http.Client{Timeout: testutil.Timeout}
	response, err := caller.Do(request)
	noError(t, err)
	t.Cleanup(func() { response.Body.Close() })
	return response
}

// wantResponse reads a response to its end, and checks its status and a part of its body.
func wantResponse(t *testing.T, response *http.Response, status int, part string) {
	t.Helper()
	body, err := io.ReadAll(response.Body)
	noError(t, err)
	if response.StatusCode != status || !strings.Contains(string(body), part) {
		t.Fatalf("got %s %s, want %d with %s", response.Status, body, status, part)
	}
}

// awaitTokens waits until a group of "llm" has that many tokens in its budget.
func awaitTokens(t *testing.T, c *client.Client, group string, want int64) {
	t.Helper()
	testutil.Await(t, func() error {
		available := map[string]int64{}
		for g, err := range c.Groups(t.Context(), "llm") {
			if err != nil {
				return err
			}
			available[g.Group] = g.BudgetAvailable
		}
		if available[group] != want {
			return fmt.Errorf("the groups have the tokens %v, want %d for %s", available, want, group)
		}
		return nil
	})
}

// The budgets are for a month, so that they gain no token while the test runs.
func TestProxySettlesGroupBudgetsThroughAFailoverAndARollback(t *testing.T) {
	t.Parallel()

	// The upstream begins each response at once, and reports 400 tokens when the test lets it.
	proceed := make(chan struct{}, 1)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		select {
		case <-proceed:
			fmt.Fprint(w, `data: {"usage":{"prompt_tokens":300,"completion_tokens":100,"total_tokens":400}}`+"\n\n")
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(upstream.Close)
	finish := func(response *http.Response) {
		t.Helper()
		proceed <- struct{}{}
		wantResponse(t, response, http.StatusOK, "usage")
	}

	// Everyone knows one address, behind which there are three nodes.
	cluster := testserver.StartCluster(t, 3)
	front := startRelay(t, cluster.Addrs()...).Addr
	operator := newClient(t, client.Config{Addrs: []string{front}, RetryTimeout: testutil.Timeout})
	setDefault := func(tokens int) {
		t.Helper()
		semctlOutput(t, front, fmt.Sprintf("resize llm --timeout 1m --group-budget %d/720h", tokens))
	}
	semctlOutput(t, front, "create llm 4 --timeout 1m")
	setDefault(1000)
	flags := []string{"--sem", "llm", "--group-header", "X-Tenant", "--cost", "150", "--cost-from-usage", "--wait", "0", "--timeout", "1m"}
	first := startReplica(t, front, upstream.URL, flags...)
	second := startReplica(t, front, upstream.URL, flags...)

	t.Log("the usage replaces the estimate")
	running := callAs(t, first, "acme")
	awaitTokens(t, operator, "acme", 850)
	finish(running)
	awaitTokens(t, operator, "acme", 600)

	t.Log("a request that ends without a leader is charged once")
	running = callAs(t, second, "acme")
	cluster.Leader().Kill()
	finish(running)
	awaitTokens(t, operator, "acme", 200)

	t.Log("a debt stops only its own group")
	finish(callAs(t, first, "acme"))
	awaitTokens(t, operator, "acme", -200)
	wantResponse(t, callAs(t, second, "acme"), http.StatusTooManyRequests, `"wait_reason":"group_budget"`)
	finish(callAs(t, second, "globex"))
	awaitTokens(t, operator, "globex", 600)

	t.Log("a higher default adds the difference")
	setDefault(3000)
	finish(callAs(t, second, "acme"))
	awaitTokens(t, operator, "acme", 1400)

	t.Log("a rollback takes the difference back, and a group that was idle meanwhile keeps its level")
	setDefault(1000)
	awaitTokens(t, operator, "acme", -600)
	awaitTokens(t, operator, "globex", 600)
}
