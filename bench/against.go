package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	loadFirstUses  = "50 clients, first uses with a template"
	templateConfig = `semaphores: [{match: "customer:*", capacity: 4, lease: 1m, rate: 600/1m}]`
)

// against compares semserver with another build of it, to find a regression. Without -against, it compares semserver
// with itself, which shows the noise.
func against(ctx context.Context, b *bench) error {
	b.against = cmp.Or(b.against, b.binary)

	config := filepath.Join(b.t.TempDir(), "semserver.yaml")
	if err := os.WriteFile(config, []byte(templateConfig), 0o600); err != nil {
		return err
	}

	err := b.inTurns(ctx, []string{oneNode, otherOneNode, threeNodes, otherThreeNodes}, func(system string) error {
		s := b.start(system, "--config", config)
		got, err := openLoop(ctx, s, typicalRate, b.leadIn(), b.duration)
		if err != nil {
			return err
		}
		b.recordAt(loadOpen, system, unitMedian, typicalRate, percentile(got.latencies, 50))
		if err := b.sharedTurn(ctx, system, s); err != nil {
			return err
		}
		if err := b.closedLoops(ctx, system, s); err != nil {
			return err
		}
		return b.firstUses(ctx, system, s)
	})
	if err != nil {
		return err
	}

	secret, err := b.clusterSecretFlags()
	if err != nil {
		return err
	}
	clusters := map[string][]int{
		threeNodes:      pids(b.startCluster(3, secret...).Nodes),
		otherThreeNodes: pids(testserver.Config{Binary: b.against, Flags: secret}.StartCluster(b.t, 3).Nodes),
	}
	if err := b.recordIdle(ctx, clusters, 2*b.duration); err != nil {
		return err
	}

	for _, pair := range [][2]string{{oneNode, otherOneNode}, {threeNodes, otherThreeNodes}} {
		for _, ours := range b.result.Pick(pair[0]).Without(unitCPU) {
			b.rows = append(b.rows, row{ours: ours, other: b.figure(ours.Load, ours.Unit, pair[1])})
		}
	}
	return nil
}

// firstUses records one round of acquires that each create a semaphore from the template.
func (b *bench) firstUses(ctx context.Context, system string, s server) error {
	onePerHolder := rawSemaphore{
		acquire: func(buf []byte, holder string) []byte {
			return resp.Append(buf, "SEM.ACQUIRE", "customer:"+holder, "HOLDER", holder)
		},
	}
	rate, err := closedLoop{clients: connections, depth: 1, keep: true}.runCount(ctx, s, onePerHolder, b.requests[1])
	if err != nil {
		return err
	}
	b.record(loadFirstUses, system, unitGrants, rate)
	return nil
}
