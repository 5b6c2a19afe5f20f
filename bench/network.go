package main

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	// networkRate is the offered rate at which the latency is measured, in requests per second.
	networkRate = 200

	// networkClients is how many clients measure the throughput. Each waits for a reply before its next request.
	networkClients = 200
)

// roundTrips are typical between the zones of a region, and between regions.
var roundTrips = []time.Duration{2 * time.Millisecond, 60 * time.Millisecond}

// network measures three nodes with a delay between them. The clients reach their node without a delay.
func network(ctx context.Context, b *bench) error {
	return b.inTurns(ctx, []string{threeNodes, viaFollower}, func(system string) error {
		c := testserver.Config{Binary: b.binary, NetworkFaults: true}.StartCluster(b.t, 3)
		for _, roundTrip := range roundTrips {
			// The delay applies to each direction.
			c.Network.Set(netfault.Rule{Delay: roundTrip / 2}, netfault.All(3)...)
			s := endpoint{c.Leader()}
			if system == viaFollower {
				s = endpoint{c.Followers()[0]}
			}
			load := fmt.Sprintf("round trip of %d ms", roundTrip.Milliseconds())

			got, err := openLoop(ctx, s, networkRate, b.leadIn(), b.duration)
			if err != nil {
				return err
			}
			b.record(load, system, unitMedian, percentile(got.latencies, 50))

			// The clients get their replies in waves, several round trips apart. The run must span many of them.
			rate, err := b.pairs(ctx, s, networkClients, b.duration+50*roundTrip)
			if err != nil {
				return err
			}
			b.record(load, system, unitGrants, rate)
		}
		return nil
	})
}
