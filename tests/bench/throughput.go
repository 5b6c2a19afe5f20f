package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testutil/redisd"
	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/testserver"
)

const (
	connections = 50
	// loadTimeout limits one run of a load generator.
	loadTimeout = 5 * time.Minute
)

// server is the target of a load run.
type server interface {
	address() string
	pid() int
	// flags returns the extra flags that semctl bench needs for this server.
	flags() []string
}

// semserver is a single node with a control connection.
type semserver struct {
	node *testserver.Node
	conn *resptest.Conn
}

func (b *bench) startSemserver() *semserver {
	n := testserver.Config{Binary: b.binary}.Start(b.t)
	return &semserver{node: n, conn: n.Dial().Conn}
}

func (s *semserver) address() string { return s.node.Addr }

func (s *semserver) pid() int { return s.node.Pid() }

func (s *semserver) flags() []string { return nil }

// throughput measures acquires per second on a single node. The baseline is Redis with appendfsync always for
// unpipelined requests, and an in-memory Redis at pipeline depth 16.
func throughput(ctx context.Context, b *bench) error {
	servers := map[string]server{
		"fsync":     b.startRedis(redisd.Durable()...),
		"memory":    b.startRedis(),
		"semserver": b.startSemserver(),
	}
	for _, c := range []struct {
		depth    int
		baseline string
		target   float64
	}{{1, "fsync", 1.3}, {16, "memory", 3}} {
		if err := b.compare(ctx, servers, c.depth, c.baseline, c.target); err != nil {
			return err
		}
	}
	return nil
}

// series holds one server's result for each round.
type series struct {
	rates []float64 // requests per second
	costs []float64 // server CPU time per request, in microseconds
}

// compare alternates between the baseline and semserver.
func (b *bench) compare(ctx context.Context, servers map[string]server, depth int, baseline string, target float64) error {
	results := map[string]*series{}
	for round := range b.rounds {
		for _, name := range []string{baseline, "semserver"} {
			rate, cost, err := b.load(ctx, servers[name], depth, b.requests[depth])
			if err != nil {
				return fmt.Errorf("%s, P=%d: %w", name, depth, err)
			}
			b.progress("throughput P=%d round %d: %s %.0f req/s, %.1f µs of CPU time each", depth, round+1, name, rate, cost)
			f := results[name]
			if f == nil {
				f = &series{}
				results[name] = f
			}
			f.rates = append(f.rates, rate)
			f.costs = append(f.costs, cost)
		}
	}
	theirs := results[baseline]
	ours := results["semserver"]
	ratio := medianRatio(ours.rates, theirs.rates)
	r := row{
		name:     fmt.Sprintf("acquire, %d connections, P=%d", connections, depth),
		value:    fmt.Sprintf("%.0f req/s", median(ours.rates)),
		baseline: fmt.Sprintf("redis %s %.0f req/s", baseline, median(theirs.rates)),
		ratio:    fmt.Sprintf("%.2f", ratio),
		target:   fmt.Sprintf(">= %.1f", target),
		passed:   ratio >= target,
	}
	b.rows = append(b.rows, r, row{
		name:     "  CPU time of the server per request",
		value:    fmt.Sprintf("%.1f µs", median(ours.costs)),
		baseline: fmt.Sprintf("redis %s %.1f µs", baseline, median(theirs.costs)),
		ratio:    fmt.Sprintf("%.2f", medianRatio(ours.costs, theirs.costs)),
	})
	return nil
}

// medianRatio returns the median of the per-round ratios. The two runs of a round are consecutive, so they
// see similar background load.
func medianRatio(ours, theirs []float64) float64 {
	ratios := make([]float64, len(ours))
	for i := range ours {
		ratios[i] = ours[i] / theirs[i]
	}
	return median(ratios)
}

// load sends acquires with distinct holders. It returns grants per second and the server's CPU time per
// request in microseconds, which includes creating and deleting the semaphore.
func (b *bench) load(ctx context.Context, s server, depth, requests int) (perSecond, cost float64, err error) {
	before, err := cpuTime(s.pid())
	if err != nil {
		return 0, 0, err
	}
	got, err := b.semctlBench(ctx, s, "--acquires-only", "--clients", fmt.Sprint(connections),
		"--pipeline", fmt.Sprint(depth), "--requests", fmt.Sprint(requests))
	if err != nil {
		return 0, 0, err
	}
	after, err := cpuTime(s.pid())
	if err != nil {
		return 0, 0, err
	}
	if got.Granted < int64(requests) {
		return 0, 0, fmt.Errorf("%d requests produced only %d grants", requests, got.Granted)
	}
	return got.PerSecond, float64((after - before).Microseconds()) / float64(requests), nil
}

// benchResult is a subset of the JSON output of semctl bench.
type benchResult struct {
	Granted   int64
	PerSecond float64 `json:"per_second"`
}

// semctlBench runs semctl bench against a server.
func (b *bench) semctlBench(ctx context.Context, s server, flags ...string) (benchResult, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	args := append([]string{"bench", "--json", "--addr", s.address()}, s.flags()...)
	var stderr strings.Builder
	semctl := exec.CommandContext(ctx, b.semctl, append(args, flags...)...)
	semctl.Stderr = &stderr
	out, err := semctl.Output()
	if err != nil {
		return benchResult{}, fmt.Errorf("semctl bench: %w: %s", err, stderr.String())
	}
	return parseBenchResult(out)
}

func parseBenchResult(out []byte) (benchResult, error) {
	var got benchResult
	if err := json.Unmarshal(out, &got); err != nil {
		return got, fmt.Errorf("parse semctl bench output: %w", err)
	}
	if got.Granted == 0 || got.PerSecond == 0 {
		return got, fmt.Errorf("parse semctl bench output: no rate in %q", out)
	}
	return got, nil
}
