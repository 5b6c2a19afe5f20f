package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

const (
	// enduranceLease is much shorter than the run, so a permit is lost unless its renewals take effect.
	enduranceLease = time.Minute
	// enduranceParts is the number of parts of the run. Each reports its highest memory.
	enduranceParts = 10
	// samplesPerPart is how often the memory is read in each of them.
	samplesPerPart = 100
)

// endurance holds a million permits on a single node, and renews them as fast as it can. It fails if a lease is lost.
func endurance(ctx context.Context, b *bench) error {
	permits := b.scaled(1_000_000)
	p := holders()
	s := b.startUnlimited()
	conns := b.dialPopulation(s.address())
	if err := forMembers(ctx, conns, 0, permits, p.acquire, expectGrant); err != nil {
		return err
	}

	var renewals atomic.Int64
	renew := func(i int) []any { return append(p.renew(i), "LEASE", enduranceLease.Milliseconds()) }
	count := func(reply any, err error) error {
		renewals.Add(1)
		return expectSuccess(reply, err)
	}

	// The renewals end when the context does. The context ends early if they fail.
	running, stop := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for running.Err() == nil {
			if err := forMembers(running, conns, 0, permits, renew, count); err != nil {
				stop(err)
			}
		}
	}()
	began := time.Now()
	peaks, err := b.watchMemory(running, s)
	elapsed := time.Since(began)
	stop(nil)
	<-stopped
	if err != nil {
		return err
	}
	if err := expectAllHeld(s.conn, p.key(0), permits); err != nil {
		return err
	}

	b.record("run", oneNode, "permits", float64(permits))
	b.record("run", oneNode, "minutes", b.endure.Minutes())
	b.record("run", oneNode, "renewals/s", float64(renewals.Load())/elapsed.Seconds())

	// The heap reaches its full size only after some collections and a snapshot, so compare halves and not parts.
	half := len(peaks) / 2
	b.record("peak of the second half / the first", oneNode, "times", slices.Max(peaks[half:])/slices.Max(peaks[:half]))
	return nil
}

// watchMemory records and returns the highest resident memory in each part of the run, in MiB.
func (b *bench) watchMemory(ctx context.Context, s *semserver) ([]float64, error) {
	part := b.endure / enduranceParts
	began := time.Now()

	var peaks []float64
	for i := 1; i <= enduranceParts; i++ {
		end := time.Duration(i) * part
		var peak int64
		for peak == 0 || time.Since(began) < end {
			select {
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			case <-time.After(part / samplesPerPart):
			}
			resident, err := s.node.Resident()
			if err != nil {
				return nil, err
			}
			peak = max(peak, resident)
		}

		b.progress("endurance: %.0f MiB after %v", mebibytes(peak), end)
		b.recordAt("resident memory", oneNode, "MiB", int(math.Ceil(end.Seconds())), mebibytes(peak))
		peaks = append(peaks, mebibytes(peak))
	}
	return peaks, nil
}

// expectAllHeld returns an error unless a semaphore has that many holders, and no lease of it has ever expired.
func expectAllHeld(conn *resptest.Conn, key string, want int) error {
	fields, err := info(conn, key)
	if err != nil {
		return err
	}
	if fields["holders"] != int64(want) || fields["expirations"] != 0 {
		return fmt.Errorf("%d of %d permits are held, and %d leases have expired", fields["holders"], want, fields["expirations"])
	}
	return nil
}
