package main

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/testserver"
)

// handoverSamples is the number of handovers per round.
const handoverSamples = 500

// handover measures the time from a release to the next waiter's grant on a single node.
func handover(ctx context.Context, b *bench) error {
	s := b.startSemserver()
	next, err := resptest.Dial(s.address())
	if err != nil {
		return err
	}
	defer next.Close()
	if err := expectString(s.conn.Do("SEM.CREATE", "pool", 1)); err != nil {
		return err
	}
	r, err := b.measureHandovers(ctx, "one node", s.conn, next)
	if err != nil {
		return err
	}
	b.rows = append(b.rows, r)
	return nil
}

// measureHandovers times handovers from holder to next. The baseline is an uncontended acquire by the slower
// of the two clients.
func (b *bench) measureHandovers(ctx context.Context, where string, holder, next *resptest.Conn) (row, error) {
	var handovers, acquires []float64
	for round := range b.rounds {
		if err := ctx.Err(); err != nil {
			return row{}, err
		}
		var handover, holderAcquires, nextAcquires []float64
		for range handoverSamples {
			t, err := timeHandover(holder, next)
			if err != nil {
				return row{}, err
			}
			handover = append(handover, t.handover.Seconds())
			holderAcquires = append(holderAcquires, t.holder.Seconds())
			nextAcquires = append(nextAcquires, t.next.Seconds())
		}
		acquireMedian := max(median(holderAcquires), median(nextAcquires)) * 1e6
		handoverMedian := median(handover) * 1e6
		b.progress("handover, %s, round %d: acquire %.0f µs, handover %.0f µs", where, round+1, acquireMedian, handoverMedian)
		acquires = append(acquires, acquireMedian)
		handovers = append(handovers, handoverMedian)
	}
	ratio := medianRatio(handovers, acquires)
	return row{
		name:     fmt.Sprintf("handover from a release to the next grant, p50, %s", where),
		value:    fmt.Sprintf("%.0f µs", median(handovers)),
		baseline: fmt.Sprintf("uncontended acquire %.0f µs", median(acquires)),
		ratio:    fmt.Sprintf("%.2f", ratio),
		target:   "<= 1.3", passed: ratio <= 1.3,
	}, nil
}

// handoverTimes holds the latency of each client's uncontended acquire and of the handover.
type handoverTimes struct{ holder, next, handover time.Duration }

// timeHandover takes one sample.
func timeHandover(holder, next *resptest.Conn) (t handoverTimes, err error) {
	t.next, err = timeAcquire(next, "b")
	if err != nil {
		return t, err
	}
	if err := expectReleased(next.Do("SEM.RELEASE", "pool", "b")); err != nil {
		return t, err
	}
	t.holder, err = timeAcquire(holder, "a")
	if err != nil {
		return t, err
	}
	if err := next.Send("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 60000); err != nil {
		return t, err
	}
	if err := awaitWaiters(holder, "pool", 1); err != nil {
		return t, err
	}
	began := time.Now()
	if err := holder.Send("SEM.RELEASE", "pool", "a"); err != nil {
		return t, err
	}
	if err := expectGrant(next.Receive(resptest.Timeout)); err != nil {
		return t, err
	}
	t.handover = time.Since(began)
	if err := expectReleased(holder.Receive(resptest.Timeout)); err != nil {
		return t, err
	}
	return t, expectReleased(next.Do("SEM.RELEASE", "pool", "b"))
}

// timeAcquire times an uncontended acquire.
func timeAcquire(conn *resptest.Conn, holder string) (time.Duration, error) {
	began := time.Now()
	err := expectGrant(conn.Do("SEM.ACQUIRE", "pool", "HOLDER", holder))
	return time.Since(began), err
}

// clusterHandover measures handovers within and between the nodes of a three-node cluster.
func clusterHandover(ctx context.Context, b *bench) error {
	c := b.startCluster(3)
	leader := c.Leader()
	follower := c.Without(leader)[0]
	other := c.Without(leader)[1]
	conn, err := resptest.Dial(leader.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := expectString(conn.Do("SEM.CREATE", "pool", 1)); err != nil {
		return err
	}
	for _, route := range []struct {
		from, to string
		holder   *testserver.Node
		next     *testserver.Node
	}{
		{"leader", "leader", leader, leader},
		{"leader", "follower", leader, follower},
		{"follower", "leader", follower, leader},
		{"follower", "other follower", follower, other},
	} {
		r, err := b.handoversBetween(ctx, fmt.Sprintf("three nodes, %s to %s", route.from, route.to), route.holder, route.next)
		if err != nil {
			return err
		}
		b.rows = append(b.rows, r)
	}
	return nil
}

func (b *bench) handoversBetween(ctx context.Context, where string, from, to *testserver.Node) (row, error) {
	holder, err := resptest.Dial(from.Addr)
	if err != nil {
		return row{}, err
	}
	defer holder.Close()
	next, err := resptest.Dial(to.Addr)
	if err != nil {
		return row{}, err
	}
	defer next.Close()
	return b.measureHandovers(ctx, where, holder, next)
}
