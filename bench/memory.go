package main

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// heldPermits is the number of permits whose memory is measured.
	heldPermits = 100_000
	// trafficRequests is the number of acquires in that measurement. They cause several garbage collections.
	trafficRequests = 150_000
)

// memory measures the resident memory of held permits, and of waiting connections.
func memory(ctx context.Context, b *bench) error {
	if err := permitMemory(ctx, b); err != nil {
		return err
	}
	return connectionMemory(ctx, b)
}

// permitMemory measures how much the held permits add to the peak memory of a busy node.
func permitMemory(ctx context.Context, b *bench) error {
	permits := b.scaled(heldPermits)
	for round := range b.rounds {
		without, err := b.peakUnderTraffic(ctx, holders(), 0)
		if err != nil {
			return err
		}
		inOne, err := b.peakUnderTraffic(ctx, holders(), permits)
		if err != nil {
			return err
		}
		inMany, err := b.peakUnderTraffic(ctx, semaphores(), permits)
		if err != nil {
			return err
		}

		b.progress("memory round %d: %d MiB without permits, %d with them in one semaphore, %d with a semaphore each",
			round+1, without>>20, inOne>>20, inMany>>20)
		b.record("no permits", oneNode, "MiB", mebibytes(without))
		b.record("permits of one semaphore", oneNode, "MiB more", mebibytes(inOne-without))
		b.record("permits with a semaphore each", oneNode, "MiB more", mebibytes(inMany-without))
	}
	return nil
}

// peakUnderTraffic returns the peak resident memory of a new node that has some members of a population, while 50
// connections acquire and release on another semaphore as fast as they can. Meanwhile, the node writes a snapshot, and
// each member renews its lease, which copies what the snapshot shares.
func (b *bench) peakUnderTraffic(ctx context.Context, p population, members int) (int64, error) {
	s := b.startSemserver()
	defer s.node.Kill()
	conns := b.dialPopulation(s.address())
	if err := forMembers(ctx, conns, 0, members, p.acquire, expectGrant); err != nil {
		return 0, err
	}

	traffic := closedLoop{clients: connections, depth: 16}
	sem, err := createSemaphore(s, traffic.clients*traffic.depth)
	if err != nil {
		return 0, err
	}

	var errTraffic, errSnapshot error
	var running sync.WaitGroup
	running.Go(func() { _, errTraffic = traffic.runCount(ctx, s, sem, b.scaled(trafficRequests)) })
	running.Go(func() { errSnapshot = writeSnapshots(s.node) })
	errRenew := forMembers(ctx, conns, 0, members, p.renew, expectSuccess)
	running.Wait()
	if err := errors.Join(errTraffic, errSnapshot, errRenew); err != nil {
		return 0, err
	}
	return s.node.PeakResident()
}

// connectionMemory measures the resident memory per waiting connection.
func connectionMemory(ctx context.Context, b *bench) error {
	for round := range b.rounds {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := b.withOwnServers(func() error {
			bytes, err := b.waiterBytes()
			if err != nil {
				return err
			}
			kibibytes := float64(bytes) / 1024
			b.progress("memory round %d: %.1f KiB for each of %d waiters", round+1, kibibytes, b.waiters)
			b.record("waiting connection", oneNode, "KiB", kibibytes)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// waiterBytes enqueues waiters on a new node and returns its memory growth per waiter.
func (b *bench) waiterBytes() (int64, error) {
	s := b.startSemserver()
	if err := expectString(s.conn.Do("SEM.CREATE", "pool", 1)); err != nil {
		return 0, err
	}
	if err := expectGrant(s.conn.Do("SEM.ACQUIRE", "pool", "HOLDER", "a", "PERSIST")); err != nil {
		return 0, err
	}
	before, err := s.node.Resident()
	if err != nil {
		return 0, err
	}

	if err := b.addWaiters(s.address(), "pool"); err != nil {
		return 0, err
	}
	if err := awaitWaiters(s.conn, "pool", int64(b.waiters)); err != nil {
		return 0, err
	}

	time.Sleep(time.Second) // let the server release its read and write buffers
	after, err := s.node.Resident()
	return (after - before) / int64(b.waiters), err
}
