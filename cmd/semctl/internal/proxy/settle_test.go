package proxy

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

const (
	// estimate is the cost with which the requests of these tests begin.
	estimate = 12_000

	usageOf42 = `{"usage":{"prompt_tokens":30,"completion_tokens":12,"total_tokens":42}}`
)

func withEstimate(c *Config) { c.Limits[0].Options = []client.Option{client.Cost(estimate)} }

func withUsage(c *Config) { c.CostFromUsage = true }

// setBudget gives the semaphore a daily budget that can be spent at once.
func (f *fixture) setBudget(tokens int64) {
	budget := &client.Rate{Amount: tokens, Period: 24 * time.Hour, Burst: tokens}
	must(f.client.Resize(f.Context(), "s", 1, client.Settings{Budget: budget}))
}

// wantCost waits for a number of releases, and checks what those requests have cost together.
func (f *fixture) wantCost(releases, want int64) {
	f.Helper()
	f.await("releases", releases)
	if got := maps.Collect(must(f.client.Info(f.Context(), "s")).Fields())["cost_total"].(int64); got != want {
		f.Errorf("the cost is %d, want %d", got, want)
	}
}

// answer is an upstream with a fixed response.
func answer(status int, contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func TestResponseDecidesTheCost(t *testing.T) {
	const noUsage = `{"choices":[]}`
	tests := []struct {
		name      string
		fromUsage bool
		upstream  http.HandlerFunc
		cost      int64
		missing   int // missing_usage_total
		warns     bool
	}{
		{"JSON", true, answer(200, "application/json", usageOf42), 42, 0, false},
		{"stream", true, answer(200, "text/event-stream", "data: "+usageOf42+"\n\n"), 42, 0, false},
		{"above the estimate", true, answer(200, "application/json", `{"usage":{"input_tokens":20000}}`), 20_000, 0, false},
		{"no usage", true, answer(200, "text/event-stream", "data: "+noUsage+"\n\n"), estimate, 1, true},
		{"not JSON", true, answer(200, "text/html", usageOf42), estimate, 1, true},
		{"401", true, answer(401, "application/json", usageOf42), 0, 0, false},
		{"307", true, answer(307, "application/json", noUsage), 0, 0, false},
		{"529", true, answer(529, "application/json", noUsage), 0, 0, false},
		{"no response", true, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, estimate, 1, false},

		{"200 without the flag", false, answer(200, "application/json", usageOf42), estimate, 0, false},
		{"400 without the flag", false, answer(400, "text/plain", ""), 0, 0, false},
		{"429 without the flag", false, answer(429, "text/plain", ""), 0, 0, false},
		{"503 without the flag", false, answer(503, "text/plain", ""), estimate, 0, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := start(t, test.upstream, withEstimate, func(c *Config) { c.CostFromUsage = test.fromUsage })
			f.setBudget(50_000)

			must(io.ReadAll(f.send("POST /").response().Body))

			f.wantCost(1, test.cost)
			f.awaitMetric(fmt.Sprint("missing_usage_total ", test.missing))
			if warns := strings.Contains(f.log.String(), "has no usage"); warns != test.warns {
				t.Errorf("got a warning: %v, want %v", warns, test.warns)
			}
		})
	}
}

func TestOnlyAPostUsesTokens(t *testing.T) {
	t.Run("list of models", func(t *testing.T) {
		finish := make(chan struct{})
		f := start(t, stream(finish, nil), withEstimate, withUsage)
		f.setBudget(50_000)

		f.send("GET /v1/models").response()
		f.wantCost(0, 1)

		close(finish)
		f.wantCost(1, 0)
		f.awaitMetric("missing_usage_total 0")
	})
	t.Run("polling", func(t *testing.T) {
		f := start(t, func(w http.ResponseWriter, r *http.Request) {
			body := usageOf42
			if r.Method == http.MethodPost {
				body = `{"status":"queued","usage":null}`
			}
			answer(200, "application/json", body)(w, r)
		}, withEstimate, withUsage)
		f.setBudget(50_000)

		f.send("POST /v1/responses").want(http.StatusOK, "queued")
		for range 20 {
			f.send("GET /v1/responses/1").want(http.StatusOK, "42")
		}
		f.send("GET /v1/responses/1", "Connection: Upgrade", "Upgrade: h2c").want(http.StatusOK, "42")

		f.wantCost(22, estimate)
	})
	t.Run("method in lower case", func(t *testing.T) {
		f := start(t, answer(200, "application/json", usageOf42), withEstimate, withUsage)
		f.setBudget(50_000)

		f.send("post /").want(http.StatusOK, "42")

		f.wantCost(1, 42)
	})
	t.Run("WebSocket", func(t *testing.T) {
		f := start(t, upgraded(echo), withEstimate, withUsage, func(c *Config) { c.Exempt = []string{"/"} })
		f.setBudget(50_000)

		f.send("GET /v1/responses", "Connection: Upgrade", "Upgrade: websocket").want(http.StatusBadRequest, "with --exempt PATH")
		f.upgrade().Close()

		f.wantCost(0, 0)
	})
}

// longPrompt has a text of about longPromptTokens, and an image that is far larger.
func longPrompt() string {
	return `{"":"` + strings.Repeat("the ", longPromptTokens) + `","":"` + strings.Repeat("UklG", 100_000) + `"}`
}

const longPromptTokens = 30_000

func TestCallWithoutUsageCostsItsTextUnlessItIsCompleteAndNoStream(t *testing.T) {
	brokenOff := func(w http.ResponseWriter, r *http.Request) {
		answer(200, "application/json", "{")(w, r)
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}
	for name, test := range map[string]struct {
		upstream http.HandlerFunc
		cost     int64
	}{
		"count_tokens":     {answer(200, "application/json", `{"input_tokens":30000}`), estimate},
		"audio":            {answer(200, "audio/mpeg", "ID3"), estimate},
		"a word":           {answer(200, "", "OK"), estimate},
		"a stream as text": {answer(200, "text/plain", firstChunk), longPromptTokens},
		"an error":         {answer(500, "text/event-stream", firstChunk), 0},
		"a stream":         {answer(200, "text/event-stream", strings.Repeat(firstChunk, 10)+lastChunk), longPromptTokens + 5},
		"reported prompt":  {answer(200, "text/event-stream", `data: {"message":{"usage":{"input_tokens":20000}}}`+"\n"), 20_000},
		"broken off":       {brokenOff, longPromptTokens},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t, test.upstream, withEstimate, withUsage)
			f.setBudget(50_000)

			io.ReadAll(f.post("/", longPrompt()).response().Body)

			f.wantCost(1, test.cost)
		})
	}
}

func TestCallerThatLeavesBeforeTheResponsePays(t *testing.T) {
	for name, test := range map[string]struct {
		patience time.Duration
		cost     int64
	}{
		"the proxy waits":   {time.Hour, 42},
		"the proxy cancels": {0, longPromptTokens},
	} {
		t.Run(name, func(t *testing.T) {
			arrived := make(chan struct{})
			respond := make(chan struct{})
			f := start(t, func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				close(arrived)
				select {
				case <-respond:
					answer(200, "application/json", `{"data":"`+strings.Repeat("x", 100_000)+`",`+usageOf42[1:])(w, r)
				case <-r.Context().Done():
				}
			}, withEstimate, withUsage, withUsageTimeout(time.Hour), func(c *Config) { c.HangUpTimeout = test.patience })
			f.setBudget(50_000)
			c := f.post("/", longPrompt())
			<-arrived

			c.Close()
			if test.patience > 0 {
				time.Sleep(100 * time.Millisecond) // the proxy should notice the hang-up first
				close(respond)
			}

			f.wantCost(1, test.cost)
		})
	}
}

func withUsageTimeout(d time.Duration) func(*Config) { return func(c *Config) { c.UsageTimeout = d } }

func TestStreamThatGoesOnEndsSoonAfterItsCaller(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		answer(200, "text/event-stream", "")(w, r)
		for r.Context().Err() == nil {
			io.WriteString(w, "data: {}\n\n")
			w.(http.Flusher).Flush()
			time.Sleep(time.Millisecond)
		}
	}, withEstimate, withUsage, withUsageTimeout(100*time.Millisecond))
	f.setBudget(50_000)
	c := f.post("/", longPrompt())
	c.response()

	c.Close()

	f.wantCost(1, longPromptTokens)
}

func TestUsageThatFollowsAHangUpIsCharged(t *testing.T) {
	left := make(chan struct{})
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		answer(200, "text/event-stream", firstChunk)(w, r)
		w.(http.Flusher).Flush()
		<-left
		for range 10 { // so that the proxy fails to write one of them
			time.Sleep(10 * time.Millisecond)
			io.WriteString(w, firstChunk)
			w.(http.Flusher).Flush()
		}
		io.WriteString(w, usageChunk)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}, withEstimate, withUsage, withUsageTimeout(time.Hour), func(c *Config) { c.HangUpTimeout = 0 })
	f.setBudget(50_000)
	c := f.post("/", longPrompt())
	wantNext(t, c.response().Body, firstChunk)

	c.Close()
	close(left)

	f.wantCost(1, 42)
}

func TestUsageSpendsTheBudget(t *testing.T) {
	upstream := answer(200, "application/json", `{"usage":{"total_tokens":250}}`)
	f := start(t, upstream, withUsage, func(c *Config) { c.Wait = -1 })
	f.setBudget(600)

	for i := range int64(3) {
		f.send("POST /").want(http.StatusOK, "250")
		f.await("releases", i+1)
	}

	f.send("POST /").want(http.StatusTooManyRequests, "NOPERMIT")
	f.awaitMetric("usage_tokens_total 750")
}

func TestUsageOfAStreamThatTheCallerLeaves(t *testing.T) {
	tests := map[string]struct {
		event string
		cost  int64
	}{
		"before any usage":     {`{"choices":[]}`, estimate},
		"after a short prompt": {`{"message":{"usage":{"input_tokens":30}}}`, estimate},
		"after a long prompt":  {`{"message":{"usage":{"input_tokens":30000}}}`, 30_000},
		"after the usage":      {usageOf42, 42},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			// The stream never ends, and neither does its last line. The caller must get every byte all the same.
			events := "data: " + test.event + "\n\ndata: {"
			f := start(t, func(w http.ResponseWriter, r *http.Request) {
				answer(200, "text/event-stream", events)(w, r)
				w.(http.Flusher).Flush()
				<-r.Context().Done()
			}, withEstimate, withUsage, withUsageTimeout(10*time.Millisecond))
			f.setBudget(50_000)

			c := f.send("POST /")
			wantNext(t, c.response().Body, events)
			c.Close()

			f.wantCost(1, test.cost)
			wantWarning := test.event != usageOf42
			if warns := strings.Contains(f.log.String(), "has no usage"); warns != wantWarning {
				t.Errorf("got a warning: %v, want %v", warns, wantWarning)
			}
		})
	}
}

func TestUsageNeedsAnUncompressedResponse(t *testing.T) {
	t.Run("with the flag", func(t *testing.T) {
		f := start(t, describe, withUsage, func(c *Config) { c.Exempt = []string{"/exempt"} })
		f.send("POST /", "Accept-Encoding: gzip").want(http.StatusOK, "Accept-Encoding: identity\r\n")
		f.send("GET /exempt", "Accept-Encoding: gzip").want(http.StatusOK, "Accept-Encoding: gzip\r\n")
	})
	t.Run("without it", func(t *testing.T) {
		f := start(t, describe)
		f.send("POST /", "Accept-Encoding: gzip").want(http.StatusOK, "Accept-Encoding: gzip\r\n")
	})
}

func TestRequestThatDoesNotReachTheUpstreamCostsNothing(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(http.HandlerFunc(describe))
	untrusted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	untrusted.StartTLS()
	t.Cleanup(untrusted.Close)

	for name, upstream := range map[string]string{"refused": "http://127.0.0.1:1", "untrusted certificate": untrusted.URL} {
		t.Run(name, func(t *testing.T) {
			f := start(t, describe, withEstimate, func(c *Config) { c.Upstream = must(url.Parse(upstream)) })
			f.setBudget(50_000)

			for range 5 {
				f.send("POST /", "Content-Length: 2").write("{}").want(http.StatusBadGateway, "UPSTREAM")
			}
			f.wantCost(5, 0)
		})
	}

	t.Run("malformed body", func(t *testing.T) {
		arrived := make(chan struct{})
		f := start(t, func(_ http.ResponseWriter, r *http.Request) {
			close(arrived)
			io.Copy(io.Discard, r.Body)
		}, withEstimate, withFullBuffer)
		f.setBudget(50_000)

		c := f.send("POST /", "Transfer-Encoding: chunked").write("2\r\n{}\r\n")
		<-arrived
		c.write("no size\r\n").want(http.StatusBadRequest, "ERR")
		f.wantCost(1, 0)
	})
}
