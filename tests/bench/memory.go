package main

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
)

// memory measures the resident memory per waiting connection.
func memory(ctx context.Context, b *bench) error {
	var perWaiter []int64
	for round := range b.rounds {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := b.waiterBytes()
		if err != nil {
			return err
		}
		b.progress("memory round %d: %.1f KiB for each of %d waiters", round+1, float64(n)/1024, b.waiters)
		perWaiter = append(perWaiter, n)
	}
	const limit = 30 << 10
	b.rows = append(b.rows, row{
		name:     fmt.Sprintf("resident memory per connection, %d waiters", b.waiters),
		value:    fmt.Sprintf("%.1f KiB", float64(median(perWaiter))/1024),
		baseline: "", ratio: "", target: "<= 30 KiB", passed: median(perWaiter) <= limit,
	})
	return nil
}

// waiterBytes enqueues waiters on a new node and returns its memory growth per waiter.
func (b *bench) waiterBytes() (int64, error) {
	s := b.startSemserver()
	defer s.node.Kill()
	if _, err := s.conn.Do("SEM.CREATE", "pool", 1); err != nil {
		return 0, err
	}
	if err := expectGrant(s.conn.Do("SEM.ACQUIRE", "pool", "HOLDER", "a", "PERSIST")); err != nil {
		return 0, err
	}
	before, err := s.node.Resident()
	if err != nil {
		return 0, err
	}
	for i := range b.waiters {
		conn, err := resptest.Dial(s.address())
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		if err := conn.Send("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprintf("holder-%08d", i), "WAIT", 3600000); err != nil {
			return 0, err
		}
	}
	if err := awaitWaiters(s.conn, "pool", int64(b.waiters)); err != nil {
		return 0, err
	}
	<-time.After(time.Second) // let the server release its read and write buffers
	after, err := s.node.Resident()
	return (after - before) / int64(b.waiters), err
}
