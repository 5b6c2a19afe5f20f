package main

import (
	"context"
	"errors"
	"fmt"
)

// clusterThroughput measures a three-node cluster. It compares acquire/release pairs with etcd locks, and
// pipelined acquires with an in-memory Redis.
func clusterThroughput(ctx context.Context, b *bench) error {
	redis := b.startRedis()
	var etcd *etcdCluster
	if b.etcd {
		var err error
		etcd, err = b.startEtcd(3)
		if err != nil {
			return err
		}
		defer etcd.stop()
	}
	return b.comparePlacements(ctx, redis, etcd)
}

// comparePlacements runs both comparisons for each client placement. etcd may be nil.
func (b *bench) comparePlacements(ctx context.Context, redis server, etcd *etcdCluster) error {
	c := b.startCluster(3)
	for _, p := range []placement{atLeader, atFollower, atAll} {
		var pairs, pipelined comparison
		for round := range b.rounds {
			if err := errors.Join(pairs.runPairs(ctx, c, p, etcd), pipelined.runPipelined(ctx, c, p, redis)); err != nil {
				return err
			}
			b.progress("three nodes, clients at %s, round %d: %s, %s", p, round+1, pairs.latest("pairs"), pipelined.latest("acquires"))
		}
		name := fmt.Sprintf("three nodes, clients at %s: ", p)
		hasTarget := p == atLeader
		b.rows = append(b.rows, pairs.rows(name+"acquire + release, P=1", "etcd lock + unlock", 8, hasTarget)...)
		b.rows = append(b.rows, pipelined.rows(name+"acquire, P=16", "redis memory", 1.5, hasTarget)...)
	}
	return nil
}

// comparison holds one result per round.
type comparison struct {
	ours, theirs           []float64 // requests per second; theirs is empty without a baseline
	leaderCPU, followerCPU []float64 // microseconds per request
}

// runPairs adds a round of acquire/release pairs without pipelining.
func (cmp *comparison) runPairs(ctx context.Context, c *cluster, p placement, etcd *etcdCluster) error {
	err := cmp.load(ctx, c, p, c.b.requests[1])
	if err != nil || etcd == nil {
		return err
	}
	rate, err := etcd.load(ctx, p)
	cmp.theirs = append(cmp.theirs, rate)
	return err
}

// runPipelined adds a round of acquires at pipeline depth 16.
func (cmp *comparison) runPipelined(ctx context.Context, c *cluster, p placement, redis server) error {
	if err := cmp.load(ctx, c, p, c.b.requests[16], "--acquires-only", "--pipeline", "16"); err != nil {
		return err
	}
	rate, _, err := c.b.load(ctx, redis, 16, c.b.requests[16])
	cmp.theirs = append(cmp.theirs, rate)
	return err
}

// load runs semctl bench against the cluster and records throughput and CPU time.
func (cmp *comparison) load(ctx context.Context, c *cluster, p placement, requests int, flags ...string) error {
	s := c.at(p)
	leader := c.Leader()
	leaderCPU, followerCPU, err := c.cpuTimes(leader)
	if err != nil {
		return err
	}
	got, err := c.b.semctlBench(ctx, s, append(flags, "--clients", fmt.Sprint(connections), "--requests", fmt.Sprint(requests))...)
	if err != nil {
		return err
	}
	if got.Granted < int64(requests) {
		return fmt.Errorf("%d requests produced only %d grants", requests, got.Granted)
	}
	leaderAfter, followerAfter, err := c.cpuTimes(leader)
	cmp.ours = append(cmp.ours, got.PerSecond)
	cmp.leaderCPU = append(cmp.leaderCPU, float64((leaderAfter-leaderCPU).Microseconds())/float64(requests))
	cmp.followerCPU = append(cmp.followerCPU, float64((followerAfter-followerCPU).Microseconds())/float64(requests))
	return err
}

// latest formats the result of the last round.
func (cmp *comparison) latest(unit string) string {
	text := fmt.Sprintf("%.0f %s/s", cmp.ours[len(cmp.ours)-1], unit)
	if len(cmp.theirs) == 0 {
		return text
	}
	return fmt.Sprintf("%s (baseline %.0f)", text, cmp.theirs[len(cmp.theirs)-1])
}

// rows returns one row for throughput and one for CPU time.
func (cmp *comparison) rows(name, baseline string, target float64, hasTarget bool) []row {
	rate := row{name: name, value: fmt.Sprintf("%.0f /s", median(cmp.ours))}
	if len(cmp.theirs) > 0 {
		ratio := medianRatio(cmp.ours, cmp.theirs)
		rate.baseline = fmt.Sprintf("%s %.0f /s", baseline, median(cmp.theirs))
		rate.ratio = fmt.Sprintf("%.2f", ratio)
		if hasTarget {
			rate.target = fmt.Sprintf(">= %.1f", target)
			rate.passed = ratio >= target
		}
	}
	return []row{rate, {
		name:  "  CPU time of the leader per request",
		value: fmt.Sprintf("%.1f µs", median(cmp.leaderCPU)), baseline: fmt.Sprintf("a follower %.1f µs", median(cmp.followerCPU)),
	}}
}
