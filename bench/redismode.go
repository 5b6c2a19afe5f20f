package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// redisMode measures what is special about Redis mode, each part on a new Redis. The measurement "throughput" has its rates.
func redisMode(ctx context.Context, b *bench) error {
	for _, measure := range []func(context.Context, *redisModeServer) error{b.redisMultiKey, b.redisHandovers, b.redisWaiters, b.redisIdle} {
		if err := b.withOwnServers(func() error { return measure(ctx, b.startRedisMode()) }); err != nil {
			return err
		}
	}
	return nil
}

// redisMultiKey compares one client's pipeline over 16 keys with the same requests sent one at a time.
func (b *bench) redisMultiKey(_ context.Context, s *redisModeServer) error {
	const keys = 16
	requests := max(b.requests[1]/10, keys) // one client is much slower than fifty
	for range b.rounds {
		for _, depth := range []int{1, keys} {
			start := time.Now()
			done := 0
			acquire := func(i int) []any { return []any{"SEM.ACQUIRE", (done + i) % keys, "HOLDER", "a", "CAPACITY", 1} }
			release := func(i int) []any { return []any{"SEM.RELEASE", (done + i) % keys, "a"} }
			for ; done < requests; done += depth {
				if err := pipeline(s.conn, depth, acquire, expectGrant); err != nil {
					return err
				}
				if err := pipeline(s.conn, depth, release, expectReleased); err != nil {
					return err
				}
			}
			load := fmt.Sprintf("1 client, pairs, %d keys at a time", depth)
			b.record(load, redisModeNoFlush, unitGrants, float64(done)/time.Since(start).Seconds())
		}
	}
	return nil
}

// redisHandovers measures the time from a release to the next waiter's grant, on one server.
func (b *bench) redisHandovers(ctx context.Context, s *redisModeServer) error {
	return b.measureHandovers(ctx, redisModeNoFlush, s.node, s.node)
}

// redisWaiters measures the load on Redis while clients only wait.
func (b *bench) redisWaiters(ctx context.Context, s *redisModeServer) error {
	const (
		semaphores     = 100
		maxPercent     = 3 // of a core
		maxConnections = 16
	)
	hold := func(i int) []any { return []any{"SEM.ACQUIRE", i, "HOLDER", "a", "CAPACITY", 1, "PERSIST"} }
	if err := pipeline(s.conn, semaphores, hold, expectGrant); err != nil {
		return err
	}

	key := func(waiter int) string { return strconv.Itoa(waiter % semaphores) }
	if err := b.addWaiters(s.address(), key); err != nil {
		return err
	}
	queueLengths := map[string]int64{}
	for i := range b.waiters {
		queueLengths[key(i)]++
	}
	for name, length := range queueLengths {
		if err := awaitWaiters(s.conn, name, length); err != nil {
			return err
		}
	}

	load := fmt.Sprintf("%d waiters on %d semaphores", b.waiters, semaphores)
	if err := b.redisCPU(ctx, s, load, 5*b.duration, maxPercent); err != nil {
		return err
	}

	list, err := s.redis.Do("CLIENT", "LIST")
	if err := expectString(list, err); err != nil {
		return err
	}
	n := strings.Count(fmt.Sprint(list), "\n") - 1 // without the connection that asked
	b.record("waiters", redisModeNoFlush, "connections to Redis", float64(n))
	b.expect(b.figure("connections to Redis"), atMost(maxConnections))
	return nil
}

// redisIdle measures the load that the reconciler puts on Redis.
func (b *bench) redisIdle(ctx context.Context, s *redisModeServer) error {
	const maxPercent = 1 // of a core
	if err := b.createIdleSemaphores(s.conn); err != nil {
		return err
	}

	// By default, a round spans two reconcile intervals.
	return b.redisCPU(ctx, s, fmt.Sprintf("%d idle semaphores", b.idle), 20*b.duration, maxPercent)
}

// redisCPU records Redis's CPU use while no client sends requests. It reports the mean over all
// rounds, because a median would hide periodic work.
func (b *bench) redisCPU(ctx context.Context, s *redisModeServer, name string, round time.Duration, maxPercent float64) error {
	period := time.Duration(b.rounds) * round
	b.progress("Redis mode: measuring %s for %v", name, period)
	time.Sleep(time.Second) // lets the work of the setup finish
	before, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	if err := sleep(ctx, period); err != nil {
		return err
	}
	after, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	b.record(name, "Redis", unitCore, 100*float64(after-before)/float64(period))
	b.expect(b.figure(name), atMost(maxPercent))
	return nil
}
