package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

const (
	// growthPairs is the number of releases and acquires in one round.
	growthPairs = 10_000
	// snapshotWindow is the least time for which latency is sampled. A small state is written repeatedly to fill it.
	snapshotWindow = 300 * time.Millisecond
	// snapshotProbes is the number of clients that measure that latency.
	snapshotProbes = 8
)

// growthSizes returns the sizes at which each population is measured. They are multiples of populationConns.
func (b *bench) growthSizes() []int {
	if b.quick {
		return []int{200, 1000}
	}
	return []int{1000, 10_000, 100_000, 1_000_000}
}

// growth measures how the costs depend on the size of the state, on a single node.
func growth(ctx context.Context, b *bench) error {
	for _, p := range []population{holders(), semaphores(), groups(), waiters()} {
		if err := b.grow(ctx, p); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// grower enlarges a population on one node.
type grower struct {
	*semserver
	population
	b     *bench
	conns []*resptest.Conn
	// members has every member once, in the order in which they will be released.
	members []int
}

// grow measures a population at each size.
func (b *bench) grow(ctx context.Context, p population) error {
	g := &grower{semserver: b.startUnlimited(), population: p, b: b}
	defer g.node.Kill()
	g.conns = b.dialPopulation(g.address())
	if p.queued {
		g.conns = g.conns[:1] // with several, the order of the queue would be unknown
	}
	if err := expectString(g.conn.Do("SEM.CREATE", "probe", snapshotProbes)); err != nil {
		return err
	}

	for _, size := range b.growthSizes() {
		if err := g.enlarge(ctx, size); err != nil {
			return err
		}
		if err := g.measureSnapshots(); err != nil {
			return err
		}
		if err := g.measurePairs(ctx); err != nil {
			return err
		}
		b.progress("growth, %d %s: %v µs per pair, and a p99 of %v ms during a snapshot",
			size, p.name, b.figure("pair", p.name, size), b.figure(unitP99, p.name, size))
	}
	return g.measureMemory()
}

// measureMemory records the bytes per member. The resident memory includes that of an empty server.
func (g *grower) measureMemory() error {
	counted, err := usedMemory(g.conn)
	if err != nil {
		return err
	}
	peak, err := g.node.PeakResident()
	if err != nil {
		return err
	}
	size := float64(len(g.members))
	g.b.record("memory", g.name, "counted bytes", float64(counted)/size)
	g.b.record("memory", g.name, "resident bytes", float64(peak)/size)
	return nil
}

// enlarge adds members until there are size.
func (g *grower) enlarge(ctx context.Context, size int) error {
	if err := forMembers(ctx, g.conns, len(g.members), size, g.acquire, expectSuccess); err != nil {
		return err
	}
	for i := len(g.members); i < size; i++ {
		g.members = append(g.members, i)
	}

	// Releases in the order of the grants would find most of what they need in the processor's caches.
	if !g.queued {
		rand.Shuffle(size, func(i, j int) { g.members[i], g.members[j] = g.members[j], g.members[i] })
	}
	return nil
}

// measureSnapshots records the latency of requests on another semaphore while the node writes snapshots, and the time
// that one snapshot takes.
func (g *grower) measureSnapshots() error {
	window := min(snapshotWindow, g.b.duration)
	p := startProbes("probe", snapshotProbes, g.address())
	from := time.Now()
	snapshots := 0
	var failed error
	for failed == nil && (snapshots == 0 || time.Since(from) < window) {
		// SEM.INFO adds an entry to the log. Without a new entry, the node would skip the snapshot.
		_, err := info(g.conn, "probe")
		failed = errors.Join(err, writeSnapshots(g.node))
		snapshots++
	}
	to := time.Now()

	samples, err := p.end()
	if err := errors.Join(failed, err); err != nil {
		return err
	}
	got, err := latencyDuring(samples, from, to)
	if err != nil {
		return err
	}
	g.b.recordAt("snapshot", g.name, unitP99, len(g.members), got.p99)
	g.b.recordAt("snapshot", g.name, "ms", len(g.members), milliseconds(to.Sub(from))/float64(snapshots))
	return nil
}

// measurePairs records the CPU time that the server needs for one member to release its permit and to acquire again.
func (g *grower) measurePairs(ctx context.Context) error {
	// The collection of a large heap takes longer than all rounds, and would charge them for the garbage of the fill.
	if err := collectGarbage(ctx, g.node.HTTP); err != nil {
		return err
	}

	pairs := g.b.scaled(growthPairs)
	for range g.b.rounds {
		before, err := cpuTime(g.pid())
		if err != nil {
			return err
		}
		if err := g.cycle(pairs); err != nil {
			return err
		}
		after, err := cpuTime(g.pid())
		if err != nil {
			return err
		}
		g.b.recordAt("pair", g.name, "µs", len(g.members), float64((after-before).Microseconds())/float64(pairs))
	}
	return nil
}

// cycle lets the next members release and acquire again, and moves them to the end of g.members. In a queue, each
// release passes the permit on, and the client also fetches that grant.
func (g *grower) cycle(pairs int) error {
	size := len(g.members)
	steps := []func(member int) []any{g.release, g.acquire}
	if g.queued {
		steps = append(steps, func(int) []any { return []any{"SEM.POLL", 0} })
	}

	// The connections take the members in turn. Every size is a multiple of their number, so a member that has several
	// turns stays on one connection, and its commands keep their order.
	err := onEachConn(g.conns, func(index int, conn *resptest.Conn) error {
		turns := pairs / len(g.conns)
		command := func(i int) []any {
			pair := i / len(steps) // on this connection
			step := steps[i%len(steps)]
			member := g.members[(pair*len(g.conns)+index)%size]
			return step(member)
		}
		fetched := 0
		err := pipeline(conn, turns*len(steps), command, func(reply any, err error) error {
			fetched += countResults(reply)
			return expectSuccess(reply, err)
		})
		if err != nil || !g.queued {
			return err
		}

		// A grant can be ready only after the poll that follows its release. If the last ones stayed unfetched, the
		// server would close the connection.
		return fetchResults(conn, turns-fetched)
	})

	g.members = append(g.members[pairs%size:], g.members[:pairs%size]...)
	return err
}

// collectGarbage makes a server finish a garbage collection.
func collectGarbage(ctx context.Context, httpAddr string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+httpAddr+"/debug/pprof/heap?gc=1", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("collect garbage: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("collect garbage: %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// usedMemory returns the bytes that count toward --max-memory.
func usedMemory(conn *resptest.Conn) (int64, error) {
	reply, err := conn.Do("INFO", "memory")
	if err != nil {
		return 0, fmt.Errorf("INFO memory: %w", err)
	}
	return strconv.ParseInt(resptest.InfoFields(reply)["used_memory"], 10, 64)
}
