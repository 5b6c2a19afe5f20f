package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const (
	connections = 50

	// loadTimeout limits one run of a load generator.
	loadTimeout = 5 * time.Minute

	// redisCapacity is the largest capacity in Redis mode. It limits the number of acquires in one run.
	redisCapacity = 100_000
)

// The closed loops with one connection per client.
const (
	loadOneClient = "1 client, pairs"
	loadPairs     = "50 clients, pairs"
	loadAcquires  = "50 clients, acquires"
	loadPipelined = "50 clients, 16 acquires at a time"
)

const (
	unitGrants = "grants/s"
	unitCPU    = "µs of CPU per request"
)

// throughput measures closed loops with one connection per client.
func throughput(ctx context.Context, b *bench) error {
	if err := b.buildEtcd(ctx); err != nil {
		return err
	}
	systems := []string{oneNode, recipeFsync, redisModeFsync, recipeInMemory, redisModeInMemory, threeNodes, viaFollower, etcdThreeNodes}
	return b.inTurns(ctx, systems, func(system string) error {
		if system == etcdThreeNodes {
			rate, err := b.etcdLoad(ctx, b.startEtcd(3), connections, connections, b.duration)
			b.record(loadPairs, system, unitGrants, rate)
			return err
		}

		s := b.start(system)
		rate, err := b.pairs(ctx, s, 1, b.duration/2)
		if err != nil {
			return err
		}
		b.record(loadOneClient, system, unitGrants, rate)
		return b.closedLoops(ctx, system, s)
	})
}

// closedLoops records one round of the loads with 50 clients.
func (b *bench) closedLoops(ctx context.Context, system string, s server) error {
	rate, err := b.pairs(ctx, s, connections, b.duration)
	if err != nil {
		return err
	}
	b.record(loadPairs, system, unitGrants, rate)

	if err := b.acquires(ctx, loadAcquires, system, s, 1); err != nil {
		return err
	}
	return b.acquires(ctx, loadPipelined, system, s, 16)
}

// pairs returns the grants per second of clients that acquire and release for some time, and never have to wait.
func (b *bench) pairs(ctx context.Context, s server, clients int, duration time.Duration) (float64, error) {
	sem, err := createSemaphore(s, clients)
	if err != nil {
		return 0, err
	}
	rate, _, err := closedLoop{clients: clients, depth: 1}.runFor(ctx, s, sem, b.leadIn(), duration)
	return rate, err
}

// acquires sends acquires with distinct holders. It records the grants per second and the server's CPU time per
// request, which includes creating and deleting the semaphore.
func (b *bench) acquires(ctx context.Context, load, system string, s server, depth int) error {
	requests := b.requests[depth]
	if _, ok := s.(*redisModeServer); ok {
		requests = min(requests, redisCapacity)
	}

	before, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	sem, err := createSemaphore(s, requests)
	if err != nil {
		return err
	}
	rate, err := closedLoop{clients: connections, depth: depth, keep: true}.runCount(ctx, s, sem, requests)
	if err != nil {
		return err
	}
	if _, err := call(s, sem.remove...); err != nil {
		return err
	}
	after, err := cpuTime(s.pid())
	if err != nil {
		return err
	}

	b.record(load, system, unitGrants, rate)
	b.record(load, system, unitCPU, float64((after-before).Microseconds())/float64(requests))
	return nil
}

// runProgram runs a program for at most loadTimeout, and returns its standard output.
func runProgram(ctx context.Context, program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()

	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s%s", cmd, err, out, stderr.String())
	}
	return out, nil
}
