package main

import (
	"context"
	"time"
)

// threadLoad is an application whose threads acquire and release one semaphore in a loop.
type threadLoad struct {
	name    string
	threads int
	permits int
	hold    time.Duration
}

var (
	uncontended = threadLoad{name: "16 threads", threads: 16, permits: 100}
	contended   = threadLoad{name: "100 threads on 8 permits", threads: 100, permits: 8, hold: time.Millisecond}
	threadLoads = []threadLoad{uncontended, contended}
)

const unitLongestWait = "longest wait, ms"

// libraryDuration returns how long each load runs in a round. It is longer than elsewhere, because the README shows
// these figures, and rounds of one second have differed by a factor of two.
func (b *bench) libraryDuration() time.Duration { return 5 * b.duration }

// libraries compares our Java library with all rivals.
func libraries(ctx context.Context, b *bench) error {
	if err := b.buildEtcd(ctx); err != nil {
		return err
	}
	if err := b.buildJava(ctx); err != nil {
		return err
	}

	// The JVMs live through all rounds, and so does ZooKeeper. Redisson warms up on the faster Redis, where it gets
	// more calls.
	ours := b.startJVM(ctx, "semserver")
	if err := b.withOwnServers(func() error { return b.warmUp(ours, b.start(oneNode).address()) }); err != nil {
		return err
	}
	redisson := b.startJVM(ctx, "redisson")
	if err := b.withOwnServers(func() error { return b.warmUp(redisson, b.start(redissonInMemory).address()) }); err != nil {
		return err
	}
	curator := b.startJVM(ctx, "curator")
	zooKeepers := map[string]string{
		zooKeeperOneNode:    zooKeeperLeader(b.startZooKeeper(ctx, 1)),
		zooKeeperThreeNodes: zooKeeperLeader(b.startZooKeeper(ctx, 3)),
	}
	for _, addr := range zooKeepers {
		if err := b.warmUp(curator, addr); err != nil {
			return err
		}
	}

	b.record("round", "all", "s", b.libraryDuration().Seconds())
	systems := []string{
		oneNode, redissonFsync, redisModeFsync, recipeFsync, zooKeeperOneNode,
		threeNodes, zooKeeperThreeNodes, etcdThreeNodes,
		redissonInMemory, redisModeInMemory, recipeInMemory,
	}
	return b.inTurns(ctx, systems, func(system string) error {
		switch system {
		case redissonFsync, redissonInMemory:
			return b.javaTurn(system, redisson, b.start(system).address())
		case zooKeeperOneNode, zooKeeperThreeNodes:
			return b.javaTurn(system, curator, zooKeepers[system])
		case recipeFsync, recipeInMemory:
			return b.recipeTurn(ctx, system)
		case etcdThreeNodes:
			// A lock has one holder, so each thread gets its own, and there is no contended load.
			rate, err := b.etcdLoad(ctx, b.startEtcd(3), uncontended.threads, 1, b.libraryDuration())
			b.record(uncontended.name, system, unitGrants, rate)
			return err
		default:
			return b.javaTurn(system, ours, b.start(system).address())
		}
	})
}

// warmUp runs the loads in turn. Each run opens a new client, as in the rounds, so the JVM compiles that code too.
func (b *bench) warmUp(j *jvm, addr string) error {
	b.progress("warming up %s for %v", j.library, b.warmup)
	began := time.Now()
	for time.Since(began) < b.warmup {
		for _, load := range threadLoads {
			if _, _, err := j.run(addr, load, 0, b.warmup/20); err != nil {
				return err
			}
		}
	}
	b.record("warm-up", j.library, "s", b.warmup.Seconds())
	return nil
}

func (b *bench) javaTurn(system string, j *jvm, addr string) error {
	for _, load := range threadLoads {
		rate, longestWait, err := j.run(addr, load, b.leadIn(), b.libraryDuration())
		if err != nil {
			return err
		}
		b.record(load.name, system, unitGrants, rate)
		if load == contended {
			b.record(load.name, system, unitLongestWait, longestWait)
		}
	}
	return nil
}

// recipeTurn gives each thread its own connection, because a waiter blocks its connection in BRPOP.
func (b *bench) recipeTurn(ctx context.Context, system string) error {
	s := b.start(system)
	for _, load := range threadLoads {
		sem, err := createSemaphore(s, load.permits)
		if err != nil {
			return err
		}
		// An acquire that never waits is one script instead of two commands.
		if load.threads > load.permits {
			sem = waitingRecipe(sem)
		}

		loop := closedLoop{clients: load.threads, depth: 1, hold: load.hold}
		rate, longestWait, err := loop.runFor(ctx, s, sem, b.leadIn(), b.libraryDuration())
		if err != nil {
			return err
		}
		b.record(load.name, system, unitGrants, rate)
		if load == contended {
			b.record(load.name, system, unitLongestWait, milliseconds(longestWait))
		}
	}
	return nil
}
