package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const (
	// openLoopConnections take the requests in turn. There are so many that a connection has usually received its last
	// reply when its turn comes again.
	openLoopConnections = 256

	// typicalRate is the offered rate that the page quotes, in requests per second.
	typicalRate = 4500

	loadOpen     = "independent requests"
	loadLateness = "lateness of the generator"

	unitMedian  = "median ms"
	unitP99     = "p99 ms"
	unitP999    = "p99.9 ms"
	unitSamples = "samples"
)

var offeredRates = []int{1000, typicalRate, 10_000, 20_000, 40_000}

// latencyCurve measures the latency of independent requests against the rate at which they arrive.
func latencyCurve(ctx context.Context, b *bench) error {
	systems := []string{oneNode, threeNodes, recipeFsync, recipeInMemory, redisModeInMemory}
	all := map[string]map[int]timings{} // by system and rate
	for _, system := range systems {
		all[system] = map[int]timings{}
	}

	err := b.inTurns(ctx, systems, func(system string) error {
		s := b.start(system)
		for _, rate := range offeredRates {
			got, err := openLoop(ctx, s, rate, b.leadIn(), b.duration)
			if err != nil {
				return err
			}
			b.recordAt(loadOpen, system, unitMedian, rate, percentile(got.latencies, 50))
			all[system][rate] = all[system][rate].join(got)
		}
		return nil
	})
	if err != nil {
		return err
	}

	// The tails come from the requests of all rounds. A median of the rounds would hide a rare stall.
	for _, system := range systems {
		for _, rate := range offeredRates {
			got := all[system][rate]
			b.recordAt(loadOpen, system, unitP99, rate, percentile(got.latencies, 99))
			b.recordAt(loadOpen, system, unitP999, rate, percentile(got.latencies, 99.9))
			b.recordAt(loadOpen, system, unitSamples, rate, float64(len(got.latencies)))
			b.recordAt(loadLateness, system, unitMedian, rate, percentile(got.lateness, 50))
			b.recordAt(loadLateness, system, unitP99, rate, percentile(got.lateness, 99))
		}
	}
	return nil
}

// timings has two times for each request. Both count from the moment at which the request was due.
type timings struct {
	lateness  []time.Duration // until the generator began to send it
	latencies []time.Duration // until the generator had read the reply
}

func (t timings) join(more timings) timings {
	return timings{lateness: append(t.lateness, more.lateness...), latencies: append(t.latencies, more.latencies...)}
}

// percentile returns the pth percentile in milliseconds.
func percentile(times []time.Duration, p float64) float64 {
	sorted := slices.Sorted(slices.Values(times))
	return milliseconds(sorted[int(float64(len(sorted))*p/100)])
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// poissonSchedule returns the times of count independent arrivals, counted from the start.
func poissonSchedule(rate, count int) []time.Duration {
	schedule := make([]time.Duration, count)
	var seconds float64
	for i := range schedule {
		seconds += rand.ExpFloat64() / float64(rate)
		schedule[i] = time.Duration(seconds * float64(time.Second))
	}
	return schedule
}

// openLoop sends requests on a Poisson schedule, and never waits for a reply before it sends the next. So a server that
// stalls is charged for every request that was due meanwhile: there is no coordinated omission. Half of the requests
// are acquires, and half are releases. The result leaves out those of the lead-in.
func openLoop(ctx context.Context, s server, rate int, leadIn, duration time.Duration) (timings, error) {
	holders, err := createHolders(s, openLoopConnections)
	if err != nil {
		return timings{}, err
	}
	conns := make([]*resp.Conn, len(holders))
	for i := range conns {
		conns[i], err = dialRaw(s.address())
		if err != nil {
			return timings{}, err
		}
		defer conns[i].Close()
		if err := expectString(conns[i].Do("PING")); err != nil {
			return timings{}, err
		}
	}

	// The first failure closes the connections, which stops the sender and the readers.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, conn := range conns {
		context.AfterFunc(ctx, conn.Abort)
	}

	// Request i travels on connection i modulo their number.
	skipped := int(leadIn.Seconds() * float64(rate))
	schedule := poissonSchedule(rate, skipped+max(1, int(duration.Seconds()*float64(rate))))
	lateness := make([]time.Duration, len(schedule))
	latencies := make([]time.Duration, len(schedule))
	start := time.Now()

	var running sync.WaitGroup
	for first, conn := range conns {
		running.Go(func() {
			for i := first; i < len(schedule); i += len(conns) {
				if err := receiveSuccess(conn); err != nil {
					fail(err)
					return
				}
				latencies[i] = time.Since(start) - schedule[i]
			}
		})
	}
	running.Go(func() {
		usePreciseSleep()
		for i, due := range schedule {
			for time.Since(start) < due {
				preciseSleep(due - time.Since(start))
			}
			lateness[i] = time.Since(start) - due
			client := i % len(conns)
			if _, err := conns[client].Write(holders[client].command(i / len(conns))); err != nil {
				fail(err)
				return
			}
		}
	})
	running.Wait()
	return timings{lateness: lateness[skipped:], latencies: latencies[skipped:]}, context.Cause(ctx)
}
