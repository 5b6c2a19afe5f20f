package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// failover measures the time from a leader crash to the next grant on another node.
func failover(ctx context.Context, b *bench) error {
	const load = "from a leader crash to the next grant"
	failovers := 4 * b.rounds

	c := b.startCluster(3)
	var gaps []time.Duration
	for round := range failovers {
		if err := ctx.Err(); err != nil {
			return err
		}
		gap, err := timeFailover(c, round)
		if err != nil {
			return err
		}
		b.progress("failover round %d: %.0f ms", round+1, milliseconds(gap))
		b.record(load, threeNodes, "ms", milliseconds(gap))
		gaps = append(gaps, gap)
	}

	// With 20 failovers, the p95 is the second slowest.
	slices.Sort(gaps)
	slower := len(gaps) / 20
	b.record(load, threeNodes, "p95 ms", milliseconds(gaps[len(gaps)-1-slower]))
	return nil
}

// timeFailover kills the leader, times the next grant on another node, and restarts the killed node.
func timeFailover(c *testserver.Cluster, round int) (time.Duration, error) {
	leader := c.Leader()
	conn, err := resptest.Dial(c.Without(leader)[0].Addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := expectGrant(conn.Do("SEM.ACQUIRE", "lock", "HOLDER", fmt.Sprint("before", round), "CAPACITY", 1000)); err != nil {
		return 0, err
	}

	leader.Kill()
	began := time.Now()
	for {
		err := expectGrant(conn.Do("SEM.ACQUIRE", "lock", "HOLDER", fmt.Sprint("after", round)))
		if err == nil {
			break
		}
		if time.Since(began) > resptest.Timeout {
			return 0, fmt.Errorf("no grant within %v: %w", resptest.Timeout, err)
		}
	}
	gap := time.Since(began)

	leader.Start()
	return gap, nil
}
