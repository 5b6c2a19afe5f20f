package main

import (
	"cmp"
	"context"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// against compares semserver with another build of it, to find a regression. Without -against, it compares semserver
// with itself, which shows the noise.
func against(ctx context.Context, b *bench) error {
	b.against = cmp.Or(b.against, b.binary)

	err := b.inTurns(ctx, []string{oneNode, otherOneNode, threeNodes, otherThreeNodes}, func(system string) error {
		s := b.start(system)
		got, err := openLoop(ctx, s, typicalRate, b.leadIn(), b.duration)
		if err != nil {
			return err
		}
		b.recordAt(loadOpen, system, unitMedian, typicalRate, percentile(got.latencies, 50))
		if err := b.sharedTurn(ctx, system, s); err != nil {
			return err
		}
		return b.closedLoops(ctx, system, s)
	})
	if err != nil {
		return err
	}

	clusters := map[string][]int{
		threeNodes:      pids(b.startCluster(3).Nodes),
		otherThreeNodes: pids(testserver.Config{Binary: b.against}.StartCluster(b.t, 3).Nodes),
	}
	if err := b.recordIdle(ctx, clusters, 2*b.duration); err != nil {
		return err
	}

	// A build may be this much worse than the other before that is more than noise.
	const tolerance = 0.15
	for _, pair := range [][2]string{{oneNode, otherOneNode}, {threeNodes, otherThreeNodes}} {
		for _, ours := range b.result.Pick(pair[0]).Without(unitCPU) {
			t := atMost(1 + tolerance)
			if ours.Unit == unitGrants {
				t = atLeast(1 - tolerance)
			}
			b.expectRatio(ours, b.figure(ours.Load, ours.Unit, pair[1]), t)
		}
	}
	return nil
}
