package main

import (
	"context"
	"fmt"
)

// history measures what the history costs an acquire, on a node with many more semaphores than have metrics. It samples
// ten times as often as by default, so that every round includes samples.
func history(ctx context.Context, b *bench) error {
	const without, with = "without history", "with history"
	intervals := map[string]string{without: "0", with: "1s"}
	load := fmt.Sprintf("%s, beside %d semaphores", loadPipelined, b.idle)

	// Each turn has its own node. A node with history would otherwise take its samples during the other's turn too.
	err := b.inTurns(ctx, []string{without, with}, func(system string) error {
		s := b.startSemserver("--history-interval", intervals[system])
		if err := b.createIdleSemaphores(s.conn); err != nil {
			return err
		}
		return b.acquires(ctx, load, system, s, 16)
	})
	if err != nil {
		return err
	}
	b.expectRatio(b.figure(with, unitGrants), b.figure(without, unitGrants), atLeast(0.97))
	return nil
}
