package main

import (
	"context"
	"fmt"

	"github.com/semserver/semserver/tests/internal/testserver"
)

// history measures what the history costs an acquire, on a node with many more semaphores than have metrics. It samples
// ten times as often as by default, so that every round includes samples.
func history(ctx context.Context, b *bench) error {
	const depth, target = 16, 0.97

	var servers []*semserver
	for _, interval := range []string{"0", "1s"} {
		n := testserver.Config{Binary: b.binary, Flags: []string{"--history-interval", interval}}.Start(b.t)
		s := &semserver{node: n, conn: n.Dial().Conn}
		if err := pipeline(s.conn, b.idle, func(i int) []any { return []any{"SEM.CREATE", i, 1} }, expectString); err != nil {
			return err
		}
		servers = append(servers, s)
	}

	var results [2]series
	for round := range b.rounds {
		for turn := range servers {
			i := (round + turn) % 2 // neither server is always first
			rate, cost, err := b.load(ctx, servers[i], depth, b.requests[depth])
			if err != nil {
				return err
			}
			results[i].rates = append(results[i].rates, rate)
			results[i].costs = append(results[i].costs, cost)
		}
		b.progress("history round %d: %.0f req/s without, %.0f with", round+1, results[0].rates[round], results[1].rates[round])
	}

	without := results[0]
	with := results[1]
	ratio := medianRatio(with.rates, without.rates)
	b.rows = append(b.rows, row{
		name:     fmt.Sprintf("acquire with history, %d semaphores, P=%d", b.idle, depth),
		value:    fmt.Sprintf("%.0f req/s", median(with.rates)),
		baseline: fmt.Sprintf("no history %.0f req/s", median(without.rates)),
		ratio:    fmt.Sprintf("%.2f", ratio),
		target:   fmt.Sprintf("> %.2f", target),
		passed:   ratio > target,
	}, row{
		name:     "  CPU time of the server per request",
		value:    fmt.Sprintf("%.1f µs", median(with.costs)),
		baseline: fmt.Sprintf("no history %.1f µs", median(without.costs)),
		ratio:    fmt.Sprintf("%.2f", medianRatio(with.costs, without.costs)),
	})
	return nil
}
