package main

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

const (
	loadHandover    = "from a release to the next grant"
	loadUncontended = "uncontended acquire"
)

// handover measures the time from a release to the next waiter's grant on a single node. The baseline is an uncontended
// acquire by the slower of the two clients.
func handover(ctx context.Context, b *bench) error {
	node := b.startSemserver().node
	holder := node.Dial().Conn
	waiter := node.Dial().Conn
	if err := expectString(holder.Do("SEM.CREATE", "pool", 1)); err != nil {
		return err
	}

	for range b.rounds {
		if err := ctx.Err(); err != nil {
			return err
		}
		var handovers, holderAcquires, waiterAcquires []time.Duration
		for began := time.Now(); len(handovers) == 0 || time.Since(began) < b.duration; {
			t, err := timeHandover(holder, waiter)
			if err != nil {
				return err
			}
			handovers = append(handovers, t.handover)
			holderAcquires = append(holderAcquires, t.holderAcquire)
			waiterAcquires = append(waiterAcquires, t.waiterAcquire)
		}
		b.record(loadHandover, oneNode, unitMedian, percentile(handovers, 50))
		b.record(loadUncontended, oneNode, unitMedian, max(percentile(holderAcquires, 50), percentile(waiterAcquires, 50)))
	}
	return nil
}

// handoverTimes holds the latency of each client's uncontended acquire and of the handover.
type handoverTimes struct{ holderAcquire, waiterAcquire, handover time.Duration }

// timeHandover takes one sample, and leaves the permit free.
func timeHandover(holder, waiter *resptest.Conn) (t handoverTimes, err error) {
	// Both clients acquire without contention. The holder keeps the permit.
	t.waiterAcquire, err = timeAcquire(waiter, "waiter")
	if err != nil {
		return t, err
	}
	if err := expectReleased(waiter.Do("SEM.RELEASE", "pool", "waiter")); err != nil {
		return t, err
	}
	t.holderAcquire, err = timeAcquire(holder, "holder")
	if err != nil {
		return t, err
	}

	// The waiter joins the queue.
	if err := waiter.Send("SEM.ACQUIRE", "pool", "HOLDER", "waiter", "WAIT", 60000); err != nil {
		return t, err
	}
	if err := awaitWaiters(holder, "pool", 1); err != nil {
		return t, err
	}

	// The holder hands the permit over.
	began := time.Now()
	if err := holder.Send("SEM.RELEASE", "pool", "holder"); err != nil {
		return t, err
	}
	if err := expectGrant(waiter.Receive(resptest.Timeout)); err != nil {
		return t, err
	}
	t.handover = time.Since(began)

	if err := expectReleased(holder.Receive(resptest.Timeout)); err != nil {
		return t, err
	}
	return t, expectReleased(waiter.Do("SEM.RELEASE", "pool", "waiter"))
}

// timeAcquire times an uncontended acquire.
func timeAcquire(conn *resptest.Conn, holder string) (time.Duration, error) {
	began := time.Now()
	err := expectGrant(conn.Do("SEM.ACQUIRE", "pool", "HOLDER", holder))
	return time.Since(began), err
}
