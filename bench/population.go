package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// populationConns is the number of connections among which the members of a population are divided. With several
// pipelines at once, the server has work to do while it fsyncs.
const populationConns = 4

// hourMillis is a lease or a wait, in milliseconds, that outlasts any measurement.
const hourMillis = int64(time.Hour / time.Millisecond)

// population is one way in which the state can be large. Its members are numbered from 0, and each has a holder ID.
type population struct {
	name string
	// acquire returns the command that adds member i.
	acquire func(i int) []any
	// key returns the semaphore of member i.
	key func(i int) string
	// queued means that the members wait. They then get the permit in the order in which they were added.
	queued bool
}

func holderID(i int) string { return fmt.Sprintf("holder-%09d", i) }

func oneKey(int) string { return "pool" }

func ownKey(i int) string { return fmt.Sprintf("lock-%011d", i) }

// holders hold one permit each of the same semaphore.
func holders() population {
	return population{name: "holders", key: oneKey, acquire: func(i int) []any {
		return []any{"SEM.ACQUIRE", oneKey(i), "HOLDER", holderID(i), "LEASE", hourMillis, "CAPACITY", 1 << 31}
	}}
}

// semaphores are locks, each with its holder.
func semaphores() population {
	return population{name: "semaphores", key: ownKey, acquire: func(i int) []any {
		return []any{"SEM.ACQUIRE", ownKey(i), "HOLDER", holderID(i), "LEASE", hourMillis, "CAPACITY", 1}
	}}
}

// groups share one semaphore, and have one holder each.
func groups() population {
	return population{name: "groups", key: oneKey, acquire: func(i int) []any {
		return append(holders().acquire(i), "GROUP", fmt.Sprintf("tenant-%09d", i))
	}}
}

// waiters queue for one lock. Member 0 holds it at first.
func waiters() population {
	return population{name: "waiters", key: oneKey, queued: true, acquire: func(i int) []any {
		return []any{"SEM.ACQUIRE", oneKey(i), "HOLDER", holderID(i), "LEASE", hourMillis, "CAPACITY", 1, "WAIT", hourMillis, "ASYNC", i}
	}}
}

func (p population) release(i int) []any { return []any{"SEM.RELEASE", p.key(i), holderID(i)} }

func (p population) renew(i int) []any { return []any{"SEM.RENEW", p.key(i), holderID(i)} }

// scaled returns a size or a number of requests, or a small fraction of it with -quick.
func (b *bench) scaled(n int) int {
	if b.quick {
		return n / 250
	}
	return n
}

func mebibytes(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// dialPopulation opens the connections of a population. They are closed when the measurement ends.
func (b *bench) dialPopulation(addr string) []*resptest.Conn {
	conns := make([]*resptest.Conn, populationConns)
	for i := range conns {
		conns[i] = resptest.NewClient(b.t, addr).Conn
	}
	return conns
}

// onEachConn calls run concurrently for each connection and its index, and waits for all.
func onEachConn(conns []*resptest.Conn, run func(index int, conn *resptest.Conn) error) error {
	errs := make([]error, len(conns))
	var running sync.WaitGroup
	for index, conn := range conns {
		running.Go(func() { errs[index] = run(index, conn) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// forMembers sends a command for each member in [from, to), in pipelines on all connections, and checks the replies.
func forMembers(ctx context.Context, conns []*resptest.Conn, from, to int, command func(i int) []any, check func(any, error) error) error {
	return onEachConn(conns, func(index int, conn *resptest.Conn) error {
		first := from + (to-from)*index/len(conns)
		end := from + (to-from)*(index+1)/len(conns)
		return pipeline(conn, end-first, func(i int) []any { return command(first + i) }, func(reply any, err error) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return check(reply, err)
		})
	})
}

// startUnlimited starts a single node whose limits no population reaches.
func (b *bench) startUnlimited() *semserver {
	const many = "10000000"
	return b.startSemserver("--max-memory", "0", "--max-semaphores", many, "--max-waiters", many, "--max-waiters-all", many)
}
