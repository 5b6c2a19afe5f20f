//go:build openai

// These tests need Python and the official OpenAI client, and two need llama.cpp. openai/run installs those, and runs them.

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// model is a stub of an OpenAI-compatible server that counts its concurrent requests. A request stops counting when its caller
// announces that it hangs up, because a server learns of that only some time after the proxy has released the permit.
type model struct {
	t    *testing.T
	gate chan struct{} // the request "gated" ends only after its caller has reported the first chunk

	mu        sync.Mutex
	running   map[string]string // the slot of each request
	left      map[string]bool   // requests whose callers hang up
	tokens    map[string]int64  // the latest token of each slot
	peak      int
	completed int
}

func (m *model) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/chat/completions", m.complete)
	mux.HandleFunc("POST /first-chunk", func(http.ResponseWriter, *http.Request) { close(m.gate) })
	mux.HandleFunc("POST /leave/{id}", func(_ http.ResponseWriter, r *http.Request) { m.leave(r.PathValue("id")) })
	return mux
}

func (m *model) complete(w http.ResponseWriter, r *http.Request) {
	var request struct{ User string }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return // the caller has left
	}
	id := request.User
	m.enter(id, r.Header)
	defer m.leave(id)

	w.Header().Set("Content-Type", "text/event-stream")
	for i := 0; i < 10 || id == "endless"; i++ {
		fmt.Fprint(w, `data: {"object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":"x"}}]}`+"\n\n")
		w.(http.Flusher).Flush()
		if id == "gated" {
			<-m.gate
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-r.Context().Done():
			return
		}
	}

	// The client may hang up as soon as it has read [DONE].
	m.leave(id)
	m.mu.Lock()
	m.completed++
	m.mu.Unlock()
	fmt.Fprint(w, "data: [DONE]\n\n")
}

func (m *model) enter(id string, header http.Header) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left[id] {
		return
	}

	slot := header.Get("Sem-Slot")
	for other, otherSlot := range m.running {
		if otherSlot == slot {
			m.t.Errorf("requests %s and %s share slot %q", id, other, slot)
		}
	}
	token, _ := strconv.ParseInt(header.Get("Sem-Token"), 10, 64)
	if token <= m.tokens[slot] {
		m.t.Errorf("slot %s has token %d after %d", slot, token, m.tokens[slot])
	}

	m.tokens[slot] = token
	m.running[id] = slot
	m.peak = max(m.peak, len(m.running))
}

func (m *model) leave(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.left[id] = true
	delete(m.running, id)
}

// awaitProgress waits until 30 more requests have completed.
func (m *model) awaitProgress() {
	m.t.Helper()
	completed := func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.completed
	}
	goal := completed() + 30
	testutil.Until(m.t, "more requests complete", func() bool { return completed() >= goal })
}

func TestProxyReplicasKeepOneLimitUnderFaults(t *testing.T) {
	t.Parallel()
	const (
		capacity = 6
		lease    = 10 * time.Second
	)
	m := &model{t: t, gate: make(chan struct{}), running: map[string]string{}, left: map[string]bool{}, tokens: map[string]int64{}}
	upstream := httptest.NewServer(m.handler())
	t.Cleanup(upstream.Close)

	// The proxies know one address, behind which there are three nodes.
	cluster := testserver.StartCluster(t, 3)
	front := startRelay(t, cluster.Addrs()...)

	var replicas []*replica
	args := []string{"openai/callers.py", upstream.URL}
	for range 4 {
		r := startReplica(t, front.Addr, upstream.URL,
			"--sem", "llm", "--capacity", fmt.Sprint(capacity), "--group-header", "X-Tenant", "--lease", lease.String())
		replicas = append(replicas, r)
		args = append(args, r.url())
	}

	// This request makes sure that the proxy which is killed holds a permit.
	victim := replicas[len(replicas)-1]
	endless, err := http.Post(victim.url()+"/v1/chat/completions", "application/json", strings.NewReader(`{"user": "endless"}`))
	noError(t, err)
	defer endless.Body.Close()

	var output testutil.LogBuffer
	callers := exec.CommandContext(t.Context(), "python", args...)
	callers.Stdout = &output
	callers.Stderr = &output
	stop, err := callers.StdinPipe()
	noError(t, err)
	noError(t, callers.Start())
	defer func() { t.Logf("callers:\n%s", &output) }()

	m.awaitProgress()
	cluster.Leader().Kill()
	m.awaitProgress()
	victim.Kill()
	killedAt := time.Now()
	m.awaitProgress()
	noError(t, stop.Close())
	noError(t, callers.Wait())

	// The other proxies release everything. What the killed one holds expires within one lease.
	c := newClient(t, client.Config{Addrs: []string{front.Addr}})
	testutil.Await(t, func() error {
		for holder, err := range c.Holders(t.Context(), "llm") {
			noError(t, err)
			if !strings.Contains(holder.Holder, fmt.Sprintf("-%d-", victim.Pid())) || holder.Remaining > lease {
				return fmt.Errorf("still held: %+v", holder)
			}
		}
		return nil
	})
	cluster.Leader().Dial().AwaitInfo("llm", "in_use", 0)
	t.Logf("nothing is held %v after the kill, with a lease of %v", time.Since(killedAt).Round(time.Millisecond), lease)
	cluster.Leader().Dial().AwaitInfo("llm", "waiters", 0)

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peak != capacity {
		t.Errorf("the peak is %d, want %d", m.peak, capacity)
	}
	for _, r := range replicas {
		if strings.Contains(r.Log(), "lost its permit") || strings.Contains(r.Log(), `"level":"ERROR"`) {
			t.Errorf("a proxy has logged:\n%s", r.Log())
		}
	}
}

// smallModel answers with 100 tokens. As at OpenAI, a stream reports them only on request.
func smallModel(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Stream  bool
		Options struct {
			IncludeUsage bool `json:"include_usage"`
		} `json:"stream_options"`
	}
	if err := json.Unmarshal(must(io.ReadAll(r.Body)), &request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if !request.Stream {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"choices":[{"message":{"content":"x"}}],"usage":{"total_tokens":100}}`)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(w, `data: {"choices":[{"delta":{"content":"x"}}]}`+"\n\n")
	if request.Options.IncludeUsage {
		fmt.Fprint(w, `data: {"choices":[],"usage":{"total_tokens":100}}`+"\n\n")
	}
	fmt.Fprint(w, "data: [DONE]\n\n")
	w.(http.Flusher).Flush()
	time.Sleep(100 * time.Millisecond) // the client hangs up meanwhile
}

func TestProxyOfTheGuideServesAClientOnItsDefaults(t *testing.T) {
	t.Parallel()
	guide := strings.ReplaceAll(string(must(os.ReadFile("../../docs/guides/limit-calls.md"))), "\\\n", "")
	create := regexp.MustCompile(`semctl (create llm .*)`).FindStringSubmatch(guide)[1]
	flags := regexp.MustCompile(`semctl proxy --upstream \S+ (.*) &`).FindStringSubmatch(guide)[1]

	upstream := httptest.NewServer(http.HandlerFunc(smallModel))
	t.Cleanup(upstream.Close)
	node := testserver.Start(t)
	semctlOutput(t, node.Addr, create)
	proxy := startReplica(t, node.Addr, upstream.URL, strings.Fields(flags)...)

	if output, err := exec.CommandContext(t.Context(), "python", "openai/defaults.py", proxy.url()).CombinedOutput(); err != nil {
		t.Fatalf("defaults.py: %v\n%s", err, output)
	}

	node.Dial().AwaitInfo("llm", "cost_total", 40*100)
}

// startLlama starts llama.cpp with a small model on one thread, and returns its URL.
func startLlama(t *testing.T, slots int) string {
	addr := testserver.FreeAddr(t)
	host, port, err := net.SplitHostPort(addr)
	noError(t, err)

	cmd := exec.Command("llama-server", "--model", "../../.cache/distilgpt2.gguf", "--host", host, "--port", port,
		"--threads", "1", "--parallel", fmt.Sprint(slots), "--ctx-size", "1024")
	p, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "server is listening") })
	noError(t, err)
	t.Cleanup(p.Kill)
	noError(t, p.AwaitReady())
	return "http://" + addr
}

// The model must be faster than the budget, so this test is not parallel. It needs about a fifth of a core.
func TestProxyBudgetInFrontOfLlama(t *testing.T) {
	const (
		capacity = 2
		budget   = 600
		period   = 10 * time.Second
		periods  = 5
		duration = periods * period
	)
	upstream := startLlama(t, capacity)
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", capacity, "BUDGET", budget, period.Milliseconds())

	// The estimate is too high for both tenants, and the same for both. So only settling can make the totals right.
	args := []string{"openai/tenants.py", fmt.Sprint(duration.Seconds())}
	for range 2 {
		r := startReplica(t, node.Addr, upstream,
			"--sem", "llm", "--group-header", "X-Tenant", "--cost", "150", "--cost-from-usage", "--wait", "2m")
		args = append(args, r.url())
	}

	var stderr testutil.LogBuffer
	tenants := exec.CommandContext(t.Context(), "python", args...)
	tenants.Stderr = &stderr
	output, err := tenants.Output()
	if err != nil {
		t.Fatalf("tenants.py: %v\n%s", err, &stderr)
	}

	reported := 0              // also by the calls that end after the last period
	inTime := map[string]int{} // by tenant
	for line := range strings.Lines(string(output)) {
		var call struct {
			Tenant  string
			Tokens  int
			Seconds float64
		}
		noError(t, json.Unmarshal([]byte(line), &call))
		reported += call.Tokens
		if call.Seconds <= duration.Seconds() {
			inTime[call.Tenant] += call.Tokens
		}
	}

	wantNear := func(what string, got, want int) {
		t.Logf("%s: %d tokens, of %d", what, got, want)
		if math.Abs(float64(got-want)) > 0.1*float64(want) {
			t.Errorf("%s: that is off by more than a tenth", what)
		}
	}
	wantNear("both tenants", inTime["long"]+inTime["short"], periods*budget)
	wantNear("long prompts", inTime["long"], periods*budget/2)
	wantNear("short prompts", inTime["short"], periods*budget/2)

	// The budget was charged exactly what the server has reported.
	node.Dial().AwaitInfo("llm", "cost_total", int64(reported))
}

func TestProxyAllowanceInFrontOfLlama(t *testing.T) {
	const (
		allowance = 300
		period    = time.Minute
		prompt    = `{"messages":[{"role":"user","content":"A semaphore limits the work."}],"max_tokens":30,"ignore_eos":true}`
	)
	upstream := startLlama(t, 1)
	node := testserver.Start(t)
	semctlOutput(t, node.Addr, "create llm 1")
	semctlOutput(t, node.Addr, fmt.Sprintf("group llm trial --budget %d/%v", allowance, period))
	proxy := startReplica(t, node.Addr, upstream,
		"--sem", "llm", "--group", "trial", "--cost", "150", "--cost-from-usage", "--wait", "0")

	// spend calls the model until the proxy refuses, and returns the tokens. No call waits for the budget to refill.
	observer := node.Dial()
	spend := func() (tokens int) {
		for {
			response := must(http.Post(proxy.url()+"/v1/chat/completions", "application/json", strings.NewReader(prompt)))
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				wantResponse(t, response, http.StatusTooManyRequests, `"wait_reason":"group_budget"`)
				return tokens
			}

			var reply struct {
				Usage struct {
					Tokens int `json:"total_tokens"`
				}
			}
			noError(t, json.Unmarshal(must(io.ReadAll(response.Body)), &reply))
			tokens += reply.Usage.Tokens
			observer.AwaitInfo("llm", "in_use", 0)
		}
	}

	wantResponse(t, must(http.Get(proxy.url()+"/v1/models")), http.StatusOK, "distilgpt2")
	observer.AwaitInfo("llm", "in_use", 0)
	first := spend()
	time.Sleep(period + period/3) // the quiet period also pays the debt of the last call
	second := spend()

	t.Logf("%d tokens in one go, and %d after a quiet period", first, second)
	if min(first, second) < allowance {
		t.Errorf("want at least %d each time", allowance)
	}
	observer.AwaitInfo("llm", "cost_total", int64(first+second))
}
