package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	httpClients     = 500 // consoles, and as many long polls
	consoleInterval = 2 * time.Second
)

// BenchmarkAcquireBesideHTTP compares the latency of acquires on the Redis port without and with HTTP load. Each
// iteration measures both, and takes about 7 seconds. Use -benchtime 10x.
func BenchmarkAcquireBesideHTTP(b *testing.B) {
	n := testserver.Start(b)
	c := n.Dial()
	for i := range 100 {
		c.Acquire(fmt.Sprint("s", i), "CAPACITY", 1, "HOLDER", "h", "PERSIST")
	}
	measure := func(waiters int64) (latencies []time.Duration) {
		testutil.Await(b, func() error { return c.CheckUsage("s0", 1, 0, waiters) })
		for end := time.Now().Add(consoleInterval); time.Now().Before(end); {
			began := time.Now()
			c.Acquire("measured", "CAPACITY", 1, "HOLDER", "h")
			latencies = append(latencies, time.Since(began))
			c.Want(1, "SEM.RELEASE", "measured", "h")
		}
		return latencies
	}
	var quiet, loaded []time.Duration
	for b.Loop() {
		quiet = append(quiet, measure(0)...)
		stop := startHTTPLoad(b, "http://"+n.HTTP+"/v1/semaphores")
		loaded = append(loaded, measure(httpClients)...)
		stop()
	}
	slices.Sort(quiet)
	slices.Sort(loaded)
	for _, p := range []int{50, 99} {
		without, with := quiet[len(quiet)*p/100].Seconds(), loaded[len(loaded)*p/100].Seconds()
		b.ReportMetric(without*1e6, fmt.Sprintf("p%d-quiet-µs", p))
		b.ReportMetric(100*(with/without-1), fmt.Sprintf("p%d-change-%%", p))
	}
}

// startHTTPLoad opens the consoles and long polls, each with its own connection. Half of the consoles show the
// list, and the others one of five semaphores.
func startHTTPLoad(b *testing.B, url string) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	repeat := func(method, path, body string) {
		client := http.Client{Transport: &http.Transport{}}
		defer client.CloseIdleConnections()
		for ctx.Err() == nil {
			req, _ := http.NewRequestWithContext(ctx, method, url+path, strings.NewReader(body))
			r, err := client.Do(req)
			if err == nil {
				_, err = io.Copy(io.Discard, r.Body)
				r.Body.Close()
			}
			if ctx.Err() == nil && (err != nil || r.StatusCode != 200) {
				b.Errorf("%s %s: got %v, %v", method, path, r, err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(consoleInterval):
			}
		}
	}
	for i := range httpClients {
		view := "?count=1000&cached=true"
		if i%2 == 0 {
			view = fmt.Sprintf("/s%d/overview?cached=true", i%5)
		}
		wg.Go(func() { repeat("GET", view, "") })
		wg.Go(func() { repeat("POST", "/s0/acquire", `{"wait_ms":600000}`) })
		time.Sleep(consoleInterval / httpClients)
	}
	return func() {
		cancel()
		wg.Wait()
	}
}
