package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/redisd"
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
	noError(t, err)
	t.Cleanup(func() {
		p.Kill()
		testserver.CheckLog(t, "proxy", p.Log())
		if t.Failed() {
			t.Logf("log of a proxy:\n%s", p.Log())
		}
	})
	noError(t, p.AwaitReady())

	if !strings.HasPrefix(listening.Listen, "127.0.0.1:") {
		t.Fatalf("the proxy listens on %s, want loopback", listening.Listen)
	}
	return &replica{Process: p, addr: listening.Listen}
}

func (r *replica) url() string { return "http://" + r.addr }

// postChat opens a connection and sends a request of a tenant. It does not wait for the response.
func postChat(t *testing.T, addr, tenant, body string) net.Conn {
	conn, err := net.Dial("tcp", addr)
	noError(t, err)
	t.Cleanup(func() { conn.Close() })

	_, err = fmt.Fprintf(conn, "POST /v1/chat/completions HTTP/1.1\r\nHost: llm\r\nX-Tenant: %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", tenant, len(body), body)
	noError(t, err)
	return conn
}

// This test is not parallel. Beside other tests, opening its 5,000 connections one by one takes ten times as long.
func TestProxyThousandsWaitOnOneConnection(t *testing.T) {
	const waiters = 5000
	for _, bodyBytes := range []int{2 << 10, 12 << 10} {
		t.Run(fmt.Sprint("bodies of ", bodyBytes), func(t *testing.T) {
			// Each request stays in the upstream until the test takes its tenant's name.
			arrivals := make(chan string)
			upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				select {
				case arrivals <- r.Header.Get("X-Tenant"):
				case <-r.Context().Done():
				}
			}))
			t.Cleanup(upstream.Close)
			node := testserver.Config{NoRace: true}.Start(t)
			node.Dial().Want("OK", "SEM.CREATE", "llm", 2)
			proxy := startReplica(t, node.Addr, upstream.URL, "--sem", "llm", "--group-header", "X-Tenant", "--wait", "10m",
				"--max-buffer-bytes", "128MiB") // one tenant can take half of it

			body := strings.Repeat("x", bodyBytes)
			for range 2 + waiters {
				postChat(t, proxy.addr, "batch", body)
			}
			node.Dial().AwaitInfo("llm", "waiters", waiters)
			postChat(t, proxy.addr, "quiet", body)
			node.Dial().AwaitInfo("llm", "waiters", waiters+1)

			clients := fmt.Sprint(node.Dial().MustDo("CLIENT", "LIST"))
			if n := strings.Count(clients, "name=semctl-proxy"); n != 1 {
				t.Errorf("the proxy has %d connections to semserver, want 1", n)
			}
			peak, err := proxy.PeakResident()
			noError(t, err)
			t.Logf("the proxy takes %d MB", peak/1e6)
			maxMemory := int64(waiters * (40_000 + 2*bodyBytes))
			if peak > maxMemory {
				t.Errorf("the proxy takes %d bytes, want at most %d", peak, maxMemory)
			}

			// End one of the two running requests. Its permit goes to the quiet tenant.
			<-arrivals
			node.Dial().AwaitInfo("llm", "waiters", waiters)
			if holders := fmt.Sprint(node.Dial().MustDo("SEM.HOLDERS", "llm")); !strings.Contains(holders, "quiet") {
				t.Errorf("the quiet tenant did not get the next permit: %s", holders)
			}
		})
	}
}

func TestProxyRarelyAsksAboutEachWaitingCustomer(t *testing.T) {
	t.Parallel()
	const customers = 200
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", 0)
	proxy := startReplica(t, node.Addr, "http://127.0.0.1:1", "--sem", "llm", "--group-header", "X-Tenant", "--wait", "10m")

	start := time.Now()
	for i := range customers {
		postChat(t, proxy.addr, fmt.Sprint(i), "")
	}
	node.Dial().AwaitInfo("llm", "waiters", customers)
	time.Sleep(3 * time.Second)

	metrics := string(must(httpGet("http://" + node.HTTP + "/metrics")))
	_, count, _ := strings.Cut(metrics, `semserver_commands_total{command="sem.groups"}`)
	var reads int
	must(fmt.Sscan(count, &reads))
	rounds := 1 + int(time.Since(start)/(5*time.Second))
	if reads > customers*rounds {
		t.Errorf("the proxy has sent %d SEM.GROUPS, want at most %d", reads, customers*rounds)
	}
}

// In an overload, callers time out and retry, and the upstream finishes each request anyway. OVERLOAD_SECONDS sets the duration.
func TestProxyKeepsItsLimitsInAnOverload(t *testing.T) {
	t.Parallel()
	const (
		capacity      = 2
		callers       = 50
		bodyBytes     = 400_000
		callerTimeout = 200 * time.Millisecond
		bufferBytes   = 16 << 20               // too little for all callers, so that some get 429
		maxMemory     = 3*bufferBytes + 30<<20 // as docs/guides/limit-http.md states
	)
	duration := time.Duration(testutil.EnvUint(t, "OVERLOAD_SECONDS", 3)) * time.Second
	work := min(4*time.Second, duration/3)

	var running, served atomic.Int64
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			return
		}
		if n := running.Add(1); n > capacity {
			t.Errorf("the upstream works on %d requests", n)
		}
		time.Sleep(work)
		running.Add(-1)
		served.Add(1)
	}))
	t.Cleanup(upstream.Close)
	node := testserver.Config{NoRace: true}.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", capacity)
	proxy := startReplica(t, node.Addr, upstream.URL, "--sem", "llm", "--wait", "10m", "--max-buffer-bytes", fmt.Sprint(bufferBytes))

	overload, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	body := strings.Repeat("x", bodyBytes)
	caller := &http.Client{Timeout: callerTimeout}
	var attempts, rejected atomic.Int64
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for overload.Err() == nil {
				attempts.Add(1)
				resp, err := caller.Post(proxy.url(), "text/plain", strings.NewReader(body))
				if err == nil {
					resp.Body.Close()
					rejected.Add(1)
					time.Sleep(callerTimeout)
				}
			}
		})
	}

	observer := node.Dial()
	var longestQueue int64
	for overload.Err() == nil {
		longestQueue = max(longestQueue, observer.Info("llm")["waiters"])
		time.Sleep(50 * time.Millisecond)
	}
	all.Wait()

	// Nothing is granted any more, so the queue empties only if no request outlives its caller.
	observer.MustDo("SEM.RESIZE", "llm", 0)
	observer.AwaitInfo("llm", "waiters", 0)

	peak, err := proxy.PeakResident()
	noError(t, err)
	t.Logf("%d attempts, %d rejected, %d served; at most %d waiters; the proxy takes %d MiB",
		attempts.Load(), rejected.Load(), served.Load(), longestQueue, peak>>20)
	if peak > maxMemory {
		t.Errorf("the proxy takes %d bytes, want at most %d", peak, maxMemory)
	}
}

func TestProxyKeepsItsMemoryLimitIfTheUpstreamDoesNotRead(t *testing.T) {
	t.Parallel()
	const (
		callers   = 100
		maxMemory = 222 << 20 // as docs/guides/limit-http.md states
	)
	upstream := must(net.Listen("tcp", "127.0.0.1:0")) // the kernel accepts the connections
	t.Cleanup(func() { upstream.Close() })
	node := testserver.Start(t)
	observer := node.Dial()
	observer.Want("OK", "SEM.CREATE", "llm", callers)
	proxy := startReplica(t, node.Addr, "http://"+upstream.Addr().String(), "--sem", "llm")

	// One body after the other, so that each would fit if those with a permit did not count.
	request := fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: llm\r\nContent-Length: %d\r\n\r\n%s", 8<<20, make([]byte, 8<<20))
	for i := range int64(callers) {
		conn := must(net.Dial("tcp", proxy.addr))
		t.Cleanup(func() { conn.Close() })
		go conn.Write(request)
		observer.AwaitInfo("llm", "grants_immediate", i+1)
	}

	if peak := must(proxy.PeakResident()); peak > maxMemory {
		t.Errorf("the proxy takes %d MiB, want at most %d", peak>>20, maxMemory>>20)
	}
}

func TestProxyLogsNoSecretOfAURL(t *testing.T) {
	t.Parallel()
	node := testserver.Start(t)
	upstream := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(upstream.Close)
	proxy := startReplica(t, node.Addr, upstream.URL+"/botsesame", "--sem", "api", "--capacity", "1")

	wantResponse(t, must(http.Get(proxy.url()+"/sesame?key=sesame")), http.StatusBadGateway, "UPSTREAM")

	testutil.Until(t, "the proxy warns", func() bool { return strings.Contains(proxy.Log(), "no response") })
	if log := proxy.Log(); strings.Contains(log, "sesame") || !strings.Contains(log, upstream.URL) {
		t.Errorf("the proxy has logged:\n%s", log)
	}
}

func TestProxyFlagsReachTheRequest(t *testing.T) {
	t.Parallel()
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", 0)

	// The semaphore grants nothing, so the requests stay in the queue and never reach an upstream.
	flags := []string{"--sem", "llm", "--wait", "10m"}
	plain := startReplica(t, node.Addr, "http://127.0.0.1:1", flags...)
	labeled := startReplica(t, node.Addr, "http://127.0.0.1:1", append(flags, "--label", "nightly", "--group", "batch")...)
	postChat(t, plain.addr, "", "")
	postChat(t, labeled.addr, "", "")
	node.Dial().AwaitInfo("llm", "waiters", 2)

	waiters := fmt.Sprint(node.Dial().MustDo("SEM.WAITERS", "llm"))
	for _, want := range []string{"POST from 127.0.0.1", "nightly batch"} {
		if !strings.Contains(waiters, want) {
			t.Errorf("the waiters lack %q: %s", want, waiters)
		}
	}
}

func TestProxySIGTERMLetsAStreamFinish(t *testing.T) {
	t.Parallel()
	finish := make(chan struct{})
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		select {
		case <-finish:
			fmt.Fprint(w, "done")
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(upstream.Close)
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", 1)
	proxy := startReplica(t, node.Addr, upstream.URL, "--sem", "llm", "--lease", "10m", "--drain-timeout", "10m")
	resp, err := http.Get(proxy.url())
	noError(t, err)
	defer resp.Body.Close()

	proxy.Signal(syscall.SIGTERM)
	testutil.Until(t, "the proxy drains", func() bool { return strings.Contains(proxy.Log(), "draining") })
	close(finish)

	body, err := io.ReadAll(resp.Body)
	if err != nil || string(body) != "done" {
		t.Errorf("got %q (error: %v), want the whole stream", body, err)
	}
	noError(t, proxy.AwaitExit())
	node.Dial().AwaitInfo("llm", "releases", 1)
}

func TestProxyBlockedLogKeepsNoPermit(t *testing.T) {
	t.Parallel()
	addr := testserver.FreeAddr(t) // the log cannot tell the port
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "llm", 1)
	cmd := exec.CommandContext(t.Context(), testserver.Build(t, "cmd/semctl"), "proxy", "--addr", node.Addr,
		"--listen", addr, "--upstream", "http://127.0.0.1:1", "--sem", "llm")
	cmd.Stderr = fullPipe(t)
	noError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })

	caller := &http.Client{Timeout: testutil.Timeout}
	testutil.Until(t, "the proxy answers 502, which it also logs", func() bool {
		resp, err := caller.Get("http://" + addr)
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusBadGateway
	})
	node.Dial().AwaitInfo("llm", "releases", 1)
}

func TestProxyReportsGroupsInRedisMode(t *testing.T) {
	t.Parallel()
	node := testserver.StartRedisMode(t, redisd.Run(t).URL())
	proxy := startReplica(t, node.Addr, "http://127.0.0.1:1",
		"--sem", "llm", "--capacity", "1", "--group-header", "X-Tenant")

	groups := regexp.MustCompile(`every acquire would fail.*GROUP`)
	testutil.Until(t, "the proxy reports the groups", func() bool { return groups.MatchString(proxy.Log()) })
}

func TestProxyDoesNotWaitOutADebtInRedisMode(t *testing.T) {
	t.Parallel()
	node := testserver.StartRedisMode(t, redisd.Run(t).URL())
	c := node.Dial()
	c.Want("OK", "SEM.CREATE", "llm", 2, "BUDGET", 1000, (24 * time.Hour).Milliseconds())
	c.MustDo("SEM.ACQUIRE", "llm", "HOLDER", "earlier", "COST", 1000)
	c.MustDo("SEM.RELEASE", "llm", "earlier")
	proxy := startReplica(t, node.Addr, "http://127.0.0.1:1", "--sem", "llm", "--wait", "1h")

	wantResponse(t, callAs(t, proxy, "acme"), http.StatusTooManyRequests, `"wait_reason":"budget"`)
}

func TestProxyWarnsOfABudgetWithoutACost(t *testing.T) {
	t.Parallel()
	node := testserver.Start(t)
	node.Dial().Want("OK", "SEM.CREATE", "shared", 1, "BUDGET", 600, 60_000)
	node.Dial().Want("OK", "SEM.CREATE", "per-group", 1, "GROUPBUDGET", 600, 60_000)
	node.Dial().Want("OK", "SEM.CREATE", "none", 1)

	// The proxy checks the capacity after the budget. So a wrong capacity shows when a warning would have appeared.
	warns := func(flags ...string) bool {
		proxy := startReplica(t, node.Addr, "http://127.0.0.1:1", append(flags, "--capacity", "2")...)
		testutil.Until(t, "the proxy reports the capacity", func() bool { return strings.Contains(proxy.Log(), "capacity is 1") })
		return strings.Contains(proxy.Log(), "has a budget")
	}
	if !warns("--sem=shared") || !warns("--sem=per-group") {
		t.Error("no warning without a cost")
	}
	if warns("--sem=none") {
		t.Error("a warning without a budget")
	}
	for _, flag := range []string{"--cost=10", "--cost-header=X-Cost", "--cost-from-usage"} {
		if warns("--sem=shared", flag) {
			t.Errorf("a warning with %s", flag)
		}
	}
}

// TestProxySidecarArguments starts the proxy of the Kubernetes example with other addresses, and sends it a request.
// tests/docs runs the command lines of the guides.
func TestProxySidecarArguments(t *testing.T) {
	t.Parallel()
	podArgs := regexp.MustCompile(`args:\n((?: +- --.*\n)+)`)
	address := regexp.MustCompile(`--(listen|metrics-listen|upstream)=\S+`)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Sem-Token"))
	}))
	t.Cleanup(upstream.Close)
	node := testserver.Start(t)

	manifest, err := os.ReadFile("../../examples/kubernetes/vendor-sidecar.yaml")
	noError(t, err)
	match := podArgs.FindStringSubmatch(string(manifest))
	if match == nil {
		t.Fatal("the manifest has no proxy")
	}
	flags := address.ReplaceAllString(strings.ReplaceAll(match[1], " - ", " "), "")
	proxy := startReplica(t, node.Addr, upstream.URL, strings.Fields(flags)...)

	resp, err := http.Get(proxy.url())
	noError(t, err)
	token, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	if err != nil || resp.StatusCode != http.StatusOK || len(token) == 0 {
		t.Errorf("got %s %q (error: %v), want a token", resp.Status, token, err)
	}
	noError(t, proxy.Stop())
}
