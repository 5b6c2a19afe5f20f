package main

import (
	"context"
	"fmt"
	"time"
)

const (
	// expiryWindow is how long latency is sampled before and after the leases expire.
	expiryWindow = 500 * time.Millisecond
	expiryProbes = 4
)

// expiry measures the latency on an unrelated semaphore while many leases expire at once.
func expiry(ctx context.Context, b *bench) error {
	s := b.startSemserver()
	if err := expectString(s.conn.Do("SEM.CREATE", "probe", expiryProbes)); err != nil {
		return err
	}
	for _, c := range []struct {
		name string
		key  func(run string, i int) string
	}{
		{"one semaphore", func(run string, _ int) string { return run }},
		{"one semaphore per lease", func(run string, i int) string { return fmt.Sprint(run, i) }},
	} {
		load := fmt.Sprintf("other requests while %d leases expire, %s", b.leases, c.name)
		for round := range b.rounds {
			if err := ctx.Err(); err != nil {
				return err
			}
			run := fmt.Sprint(c.name, round, "-")
			before, after, err := b.expireTogether(s, func(i int) string { return c.key(run, i) })
			if err != nil {
				return err
			}
			b.progress("expiry, %s, round %d: p99 %.1f ms, and %.1f ms before", c.name, round+1, after, before)
			b.record("other requests before that, "+c.name, oneNode, unitP99, before)
			b.record(load, oneNode, unitP99, after)
		}
		b.expect(b.figure(load), atMost(20))
	}
	return nil
}

// expireTogether acquires leases that expire at the same time. It returns the p99 latency on another
// semaphore before and after that time, in milliseconds.
func (b *bench) expireTogether(s *semserver, key func(i int) string) (before, after float64, err error) {
	const timePerAcquire = 40 * time.Microsecond // a generous estimate
	end := time.Now().Add(2*time.Second + time.Duration(b.leases)*timePerAcquire)
	if err := b.acquireLeases(s, key, end); err != nil {
		return 0, 0, err
	}
	if slack := time.Until(end) - expiryWindow; slack < 0 {
		return 0, 0, fmt.Errorf("acquiring %d leases overran by %v; lower -leases", b.leases, -slack)
	}

	time.Sleep(time.Until(end) - expiryWindow)
	before, err = probe(s, end)
	if err != nil {
		return 0, 0, err
	}
	after, err = probe(s, end.Add(expiryWindow))
	if err != nil {
		return 0, 0, err
	}

	fields, err := info(s.conn, key(b.leases-1))
	if err != nil {
		return 0, 0, err
	}
	if fields["in_use"] != 0 {
		return 0, 0, fmt.Errorf("%d permits are still in use after their leases expired", fields["in_use"])
	}
	return before, after, b.deleteSemaphores(s, key)
}

// acquireLeases acquires leases that all expire at end.
func (b *bench) acquireLeases(s *semserver, key func(i int) string, end time.Time) error {
	return pipeline(s.conn, b.leases, func(i int) []any {
		return []any{"SEM.ACQUIRE", key(i), "HOLDER", i, "LEASE", max(1, time.Until(end).Milliseconds()), "CAPACITY", 1 << 31}
	}, expectGrant)
}

// deleteSemaphores deletes the semaphores that acquireLeases created.
func (b *bench) deleteSemaphores(s *semserver, key func(i int) string) error {
	return pipeline(s.conn, b.leases, func(i int) []any { return []any{"SEM.DELETE", key(i), "FORCE"} }, expectNoError)
}

// probe runs probes until the given time and returns their p99 latency in milliseconds.
func probe(s *semserver, until time.Time) (float64, error) {
	began := time.Now()
	p := startProbes("probe", expiryProbes, s.address())
	time.Sleep(time.Until(until))
	samples, err := p.end()
	if err != nil {
		return 0, err
	}
	got, err := latencyDuring(samples, began, until)
	return got.p99, err
}
