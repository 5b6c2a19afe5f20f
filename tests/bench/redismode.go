package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/testserver"
)

// redisCapacity is the largest capacity in Redis mode. It limits the number of acquires in one run.
const redisCapacity = 100_000

// redisMode runs the Redis mode benchmarks, each on a new Redis.
func redisMode(ctx context.Context, b *bench) error {
	for _, measure := range []func(context.Context, *redisModeServer) error{
		b.redisThroughput, b.redisMultiKey, b.redisHandovers, b.redisWaiters, b.redisIdle,
	} {
		s := b.startRedisMode()
		err := measure(ctx, s)
		s.stop()
		if err != nil {
			return err
		}
	}
	return nil
}

// redisModeServer is a semserver with its Redis.
type redisModeServer struct {
	redis redisServer
	node  *testserver.Node
	conn  *resptest.Conn // to the semserver
}

func (b *bench) startRedisMode() *redisModeServer {
	r := b.startRedis()
	n := testserver.Config{Binary: b.binary, Redis: r.URL()}.Start(b.t)
	return &redisModeServer{redis: r, node: n, conn: n.Dial().Conn}
}

func (s *redisModeServer) address() string { return s.node.Addr }

// pid returns the process ID of Redis, because its CPU time is shared with other applications.
func (s *redisModeServer) pid() int { return s.redis.pid() }

func (s *redisModeServer) flags() []string { return nil }

func (s *redisModeServer) stop() {
	s.node.Kill()
	s.redis.Kill()
}

// redisWorkload is a load that runs both through semserver and as a minimal script directly on Redis.
type redisWorkload struct {
	name            string
	clients, depth  int
	acquireOnly     bool
	minRate, maxCPU float64 // targets relative to the script; 0 means none
}

func (b *bench) redisThroughput(ctx context.Context, s *redisModeServer) error {
	for _, w := range []redisWorkload{
		{name: "acquire, P=1", clients: connections, depth: 1, acquireOnly: true, minRate: 1, maxCPU: 0.5},
		{name: "acquire, P=16", clients: connections, depth: 16, acquireOnly: true, minRate: 1.5},
		{name: "acquire + release, P=1", clients: connections, depth: 1},
		{name: "acquire + release, P=16", clients: connections, depth: 16},
		{name: "acquire + release, one client", clients: 1, depth: 1, minRate: 0.5},
	} {
		var ours, script series
		for i := range b.rounds {
			if err := errors.Join(b.runWorkload(ctx, w, s.redis, &script), b.runWorkload(ctx, w, s, &ours)); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			b.progress("Redis mode: %s, round %d: EVALSHA %.0f/s at %.1f µs of Redis CPU, semserver %.0f/s at %.1f µs",
				w.name, i+1, script.rates[i], script.costs[i], ours.rates[i], ours.costs[i])
		}
		b.rows = append(b.rows, w.rows(ours, script)...)
	}
	return nil
}

// runWorkload runs w once against s and appends the result to f.
func (b *bench) runWorkload(ctx context.Context, w redisWorkload, s server, f *series) error {
	requests := min(b.requests[w.depth], redisCapacity)
	before, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	got, err := b.semctlBench(ctx, s, "--capacity", strconv.Itoa(redisCapacity), "--clients", strconv.Itoa(w.clients),
		"--pipeline", strconv.Itoa(w.depth), "--requests", strconv.Itoa(requests), "--acquires-only="+strconv.FormatBool(w.acquireOnly))
	if err != nil {
		return err
	}
	if got.Granted < int64(requests) {
		return fmt.Errorf("only %d of %d acquires were granted", got.Granted, requests)
	}
	after, err := cpuTime(s.pid())
	f.rates = append(f.rates, got.PerSecond)
	f.costs = append(f.costs, float64((after-before).Microseconds())/float64(requests))
	return err
}

// rows returns one row for the rate and one for Redis's CPU time.
func (w redisWorkload) rows(ours, script series) []row {
	rateRatio := medianRatio(ours.rates, script.rates)
	cpuRatio := medianRatio(ours.costs, script.costs)
	rate := row{
		name: "Redis mode: " + w.name, value: fmt.Sprintf("%.0f /s", median(ours.rates)),
		baseline: fmt.Sprintf("EVALSHA %.0f /s", median(script.rates)), ratio: fmt.Sprintf("%.2f", rateRatio),
	}
	if w.minRate > 0 {
		rate.target = fmt.Sprintf(">= %.1f", w.minRate)
		rate.passed = rateRatio >= w.minRate
	}
	cpu := row{
		name: "  Redis CPU time per request", value: fmt.Sprintf("%.1f µs", median(ours.costs)),
		baseline: fmt.Sprintf("EVALSHA %.1f µs", median(script.costs)), ratio: fmt.Sprintf("%.2f", cpuRatio),
	}
	if w.maxCPU > 0 {
		cpu.target = fmt.Sprintf("< %.1f", w.maxCPU)
		cpu.passed = cpuRatio < w.maxCPU
	}
	return []row{rate, cpu}
}

// redisMultiKey compares one client's pipeline over 16 keys with the same requests sent one at a time.
func (b *bench) redisMultiKey(_ context.Context, s *redisModeServer) error {
	const keys = 16
	requests := max(b.requests[1]/10, keys) // one client is much slower than fifty
	rates := map[int][]float64{}            // by pipeline depth
	for range b.rounds {
		for _, depth := range []int{1, keys} {
			start := time.Now()
			done := 0
			acquire := func(i int) []any { return []any{"SEM.ACQUIRE", (done + i) % keys, "HOLDER", "a", "CAPACITY", 1} }
			release := func(i int) []any { return []any{"SEM.RELEASE", (done + i) % keys, "a"} }
			for ; done < requests; done += depth {
				if err := errors.Join(pipeline(s.conn, depth, acquire, expectGrant), pipeline(s.conn, depth, release, expectReleased)); err != nil {
					return err
				}
			}
			rates[depth] = append(rates[depth], float64(done)/time.Since(start).Seconds())
		}
	}
	b.rows = append(b.rows, row{
		name:     fmt.Sprintf("Redis mode: acquire + release, one client, %d keys in a pipeline", keys),
		value:    fmt.Sprintf("%.0f /s", median(rates[keys])),
		baseline: fmt.Sprintf("no pipeline %.0f /s", median(rates[1])),
		ratio:    fmt.Sprintf("%.2f", medianRatio(rates[keys], rates[1])),
	})
	return nil
}

// redisHandOvers measures the time from a release to the next waiter's grant, on one server.
func (b *bench) redisHandovers(ctx context.Context, s *redisModeServer) error {
	next, err := resptest.Dial(s.address())
	if err != nil {
		return err
	}
	defer next.Close()
	if err := expectString(s.conn.Do("SEM.CREATE", "pool", 1)); err != nil {
		return err
	}
	r, err := b.measureHandovers(ctx, "Redis mode", s.conn, next)
	r.target = "" // the target applies to cluster mode
	b.rows = append(b.rows, r)
	return err
}

// redisWaiters measures the load on Redis while clients only wait.
func (b *bench) redisWaiters(ctx context.Context, s *redisModeServer) error {
	const semaphores, maxPercent, maxConnections = 100, 3, 16
	err := pipeline(s.conn, semaphores, func(i int) []any { return []any{"SEM.ACQUIRE", i, "HOLDER", "a", "CAPACITY", 1, "PERSIST"} }, expectGrant)
	if err != nil {
		return err
	}
	for i := range b.waiters {
		conn, err := resptest.Dial(s.address())
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.Send("SEM.ACQUIRE", i%semaphores, "HOLDER", fmt.Sprint("w", i), "WAIT", 3_600_000); err != nil {
			return err
		}
	}
	for i := range semaphores {
		if err := awaitWaiters(s.conn, strconv.Itoa(i), int64((b.waiters+semaphores-1-i)/semaphores)); err != nil {
			return err
		}
	}
	if err := b.redisCPU(ctx, s, fmt.Sprintf("%d waiters on %d semaphores", b.waiters, semaphores), 5*time.Second, maxPercent); err != nil {
		return err
	}
	list, err := s.redis.Do("CLIENT", "LIST")
	if err := expectString(list, err); err != nil {
		return err
	}
	n := strings.Count(fmt.Sprint(list), "\n") - 1 // without the connection that asked
	b.rows = append(b.rows, row{
		name: "  connections to Redis", value: strconv.Itoa(n), target: fmt.Sprint("<= ", maxConnections), passed: n <= maxConnections,
	})
	return nil
}

// redisIdle measures the load that the reconciler puts on Redis.
func (b *bench) redisIdle(ctx context.Context, s *redisModeServer) error {
	const batch, maxPercent = 100, 1
	for done := 0; done < b.idle; done += batch {
		if err := pipeline(s.conn, min(batch, b.idle-done), func(i int) []any { return []any{"SEM.CREATE", done + i, 1} }, expectString); err != nil {
			return err
		}
	}
	// A round spans two default reconcile intervals.
	return b.redisCPU(ctx, s, fmt.Sprintf("%d idle semaphores", b.idle), 20*time.Second, maxPercent)
}

// redisCPU adds a row with Redis's CPU use while no client sends requests. It reports the mean over all
// rounds, because a median would hide periodic work.
func (b *bench) redisCPU(ctx context.Context, s *redisModeServer, name string, round time.Duration, maxPercent float64) error {
	period := time.Duration(b.rounds) * round
	b.progress("Redis mode: measuring %s for %v", name, period)
	time.Sleep(time.Second) // lets the work of the setup finish
	before, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	select {
	case <-time.After(period):
	case <-ctx.Done():
		return ctx.Err()
	}
	after, err := cpuTime(s.pid())
	if err != nil {
		return err
	}
	percent := 100 * float64(after-before) / float64(period)
	b.rows = append(b.rows, row{
		name: "Redis mode: Redis CPU with " + name, value: fmt.Sprintf("%.2f %%", percent),
		target: fmt.Sprintf("< %v %%", maxPercent), passed: percent < maxPercent,
	})
	return nil
}
