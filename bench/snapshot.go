package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	// snapshotLeases is how many leases are live while snapshots are taken.
	snapshotLeases = 1_000_000
	// maxSnapshotRounds limits the rounds, because each writes five large snapshots.
	maxSnapshotRounds = 3
)

// snapshot measures the latency on all nodes while one or all of them write a large snapshot.
func snapshot(ctx context.Context, b *bench) error {
	c := b.startCluster(3)
	if err := b.fill(ctx, c); err != nil {
		return err
	}

	situations := []struct {
		name string
		do   func() error
	}{
		{"no snapshot", func() error { return sleep(ctx, b.duration) }},
		{"the leader writes one", func() error { return writeSnapshots(c.Leader()) }},
		{"a follower writes one", func() error { return writeSnapshots(c.Followers()[0]) }},
		{"all nodes write one", func() error { return writeSnapshots(c.Nodes...) }},
	}
	for round := range min(b.rounds, maxSnapshotRounds) {
		for _, s := range situations {
			got, err := b.latencyWhile(ctx, c, s.do)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			b.progress("snapshot round %d, %s: %v", round+1, s.name, got)
			b.record(s.name, threeNodes, unitP99, got.p99)
			b.record(s.name, threeNodes, "slowest ms", got.worst)
		}
	}
	return nil
}

// fill acquires long leases. It then takes a snapshot, so that no automatic one disturbs the measurement.
func (b *bench) fill(ctx context.Context, c *testserver.Cluster) error {
	conns := b.dialPopulation(c.Leader().Addr)
	if err := expectString(conns[0].Do("SEM.CREATE", "probe", connections)); err != nil {
		return fmt.Errorf("create the semaphore of the probes: %w", err)
	}

	leases := b.scaled(snapshotLeases)
	b.progress("snapshot: acquiring %d leases", leases)
	if err := forMembers(ctx, conns, 0, leases, holders().acquire, expectGrant); err != nil {
		return err
	}
	return writeSnapshots(c.Nodes...)
}

// latencyWhile returns the latency across all nodes while do runs.
func (b *bench) latencyWhile(ctx context.Context, c *testserver.Cluster, do func() error) (latency, error) {
	if err := ctx.Err(); err != nil {
		return latency{}, err
	}
	p := startProbes("probe", connections, c.Addrs()...)
	time.Sleep(b.duration / 4) // let the probes reach their steady rate
	from := time.Now()
	failed := do()
	to := time.Now()
	samples, err := p.end()
	if err := errors.Join(failed, err); err != nil {
		return latency{}, err
	}
	return latencyDuring(samples, from, to)
}

// writeSnapshots takes a snapshot on the given nodes concurrently and waits for all of them.
func writeSnapshots(nodes ...*testserver.Node) error {
	errs := make([]error, len(nodes))
	var writing sync.WaitGroup
	for i, n := range nodes {
		writing.Go(func() {
			conn, err := resptest.Dial(n.Addr)
			if err != nil {
				errs[i] = err
				return
			}
			defer conn.Close()
			if err := expectString(conn.Do("SEM.NODE", "SNAPSHOT")); err != nil {
				errs[i] = fmt.Errorf("write a snapshot: %w", err)
			}
		})
	}
	writing.Wait()
	return errors.Join(errs...)
}
