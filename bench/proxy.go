package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/semserver/semserver/bench/report"
	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	// proxySamples is the number of requests per round and path.
	proxySamples = 300

	// proxyPause separates the turns, so that the previous release is over when a turn begins.
	proxyPause = 5 * time.Millisecond

	// plainProxyVariable makes this program a plain reverse proxy. Its value is the address to listen on, a space, and the
	// upstream's URL. The baseline must be a process too, because a hop between processes costs more than one within ours.
	plainProxyVariable = "BENCH_PLAIN_PROXY"
)

// proxyOverhead measures what "semctl proxy" adds to an uncontended request, compared with a plain httputil.ReverseProxy.
// The baseline is one acquire.
func proxyOverhead(ctx context.Context, b *bench) error {
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer upstream.Close()
	s := b.startSemserver()
	c, err := client.New(client.Config{Addrs: []string{s.address()}})
	if err != nil {
		return err
	}
	defer c.Close()

	plainAddr := testserver.FreeAddr(b.t)
	plainProxy := exec.CommandContext(ctx, os.Args[0])
	plainProxy.Env = append(os.Environ(), plainProxyVariable+"="+plainAddr+" "+upstream.URL)
	limitedAddr := testserver.FreeAddr(b.t)
	semctl := testserver.Build(b.t, "cmd/semctl")
	limitedProxy := exec.CommandContext(ctx, semctl, "proxy", "--addr", s.address(), "--listen", limitedAddr,
		"--upstream", upstream.URL, "--sem", "llm", "--capacity", "32")
	for _, cmd := range []*exec.Cmd{plainProxy, limitedProxy} {
		p, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "listening") })
		if err != nil {
			return err
		}
		b.t.Cleanup(p.Kill)
		if err := p.AwaitReady(); err != nil {
			return err
		}
	}

	// Back to back, each acquire follows the release of the previous request at once.
	if err := b.compareProxies(ctx, "single requests", 1, c, plainAddr, limitedAddr); err != nil {
		return err
	}
	return b.compareProxies(ctx, "back to back", 50, c, plainAddr, limitedAddr)
}

// compareProxies measures requests that come in bursts of the given size.
func (b *bench) compareProxies(ctx context.Context, name string, burst int, c *client.Client, plainAddr, limitedAddr string) error {
	const added = "added by semctl proxy"
	for round := range b.rounds {
		medians, err := alternate(burst,
			func() (time.Duration, error) { return timeRequest(ctx, plainAddr) },
			func() (time.Duration, error) { return timeRequest(ctx, limitedAddr) },
			func() (time.Duration, error) { return timeClientAcquire(ctx, c) },
		)
		if err != nil {
			return err
		}
		plain, limited, acquire := medians[0], medians[1], medians[2]
		b.progress("proxy, %s, round %d: plain %.0f µs, limited %.0f µs, acquire %.0f µs", name, round+1, plain, limited, acquire)
		b.record(name, added, "median µs", limited-plain)
		b.record(name, loadUncontended, "median µs", acquire)
	}
	return nil
}

// alternate runs the operations in turns of burst calls each, and returns the median time of each operation in microseconds.
// The order of the turns is random, because a process answers faster if it has just run.
func alternate(burst int, operations ...func() (time.Duration, error)) ([]float64, error) {
	samples := make([][]float64, len(operations))
	for range proxySamples / burst {
		for _, i := range rand.Perm(len(operations)) {
			time.Sleep(proxyPause)
			for range burst {
				took, err := operations[i]()
				if err != nil {
					return nil, err
				}
				samples[i] = append(samples[i], took.Seconds()*1e6)
			}
		}
	}

	var medians []float64
	for _, series := range samples {
		medians = append(medians, report.Median(series))
	}
	return medians, nil
}

// timeRequest sends a small POST, and returns the time until the last byte of the response.
func timeRequest(ctx context.Context, addr string) (time.Duration, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr, strings.NewReader(`{"prompt": "Hello"}`))
	if err != nil {
		return 0, err
	}

	start := time.Now()
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s answers %s", addr, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return time.Since(start), err
}

// timeClientAcquire acquires and releases a permit, and returns the time of the acquire.
func timeClientAcquire(ctx context.Context, c *client.Client) (time.Duration, error) {
	start := time.Now()
	p, err := c.Acquire(ctx, "llm", client.Capacity(32))
	if err != nil {
		return 0, err
	}
	took := time.Since(start)
	return took, p.Release()
}

// servePlainProxy implements plainProxyVariable.
func servePlainProxy(value string) error {
	addr, upstream, _ := strings.Cut(value, " ")
	target, err := url.Parse(upstream)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(os.Stdout, "listening"); err != nil {
		return err
	}
	return http.Serve(listener, httputil.NewSingleHostReverseProxy(target))
}
