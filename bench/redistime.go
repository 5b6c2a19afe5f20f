package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/testing/redisd"
)

// The loads of redisTime. A job is an acquire and its release.
const (
	loadOneCustomer     = "1 customer"
	loadCustomers       = "50 customers"
	loadOverlappingJobs = "50 customers, 4 jobs each"
)

const (
	unitScriptTime = "µs in scripts per job"
	unitRedisCPU   = "µs of CPU per job"
)

const (
	customers        = 50
	customerCapacity = 8
)

func customerName(i int) string { return fmt.Sprint("customer:", i) }

// A jobStarter acquires a permit of one customer's semaphore, and returns the function that releases it.
type jobStarter func() (release func() error, err error)

// redisTime measures what a job costs Redis if each customer has a semaphore, so that no two requests share a call.
func redisTime(ctx context.Context, b *bench) error {
	return b.inTurns(ctx, []string{recipeInMemory, redisModeInMemory}, func(system string) error {
		redis, starters, err := b.startCustomers(ctx, system)
		if err != nil {
			return err
		}
		if err := b.redisTimeOfJobs(ctx, loadOneCustomer, system, redis, starters[:1], 1); err != nil {
			return err
		}
		if err := b.redisTimeOfJobs(ctx, loadCustomers, system, redis, starters, 1); err != nil {
			return err
		}
		return b.redisTimeOfJobs(ctx, loadOverlappingJobs, system, redis, starters, 4)
	})
}

// startCustomers starts a system, and returns its Redis and a jobStarter for each customer.
func (b *bench) startCustomers(ctx context.Context, system string) (*redisd.Server, []jobStarter, error) {
	starters := make([]jobStarter, customers)
	if system == recipeInMemory {
		redis := b.startRedis()
		for i := range starters {
			starter, err := b.recipeStarter(redis, customerName(i))
			if err != nil {
				return nil, nil, err
			}
			starters[i] = starter
		}
		return redis.Server, starters, nil
	}

	s := b.startRedisMode()
	c, err := client.New(client.Config{Addrs: []string{s.address()}})
	if err != nil {
		return nil, nil, err
	}
	b.t.Cleanup(func() { c.Close() })
	for i := range starters {
		name := customerName(i)
		starters[i] = func() (func() error, error) {
			permit, err := c.Acquire(ctx, name, client.Capacity(customerCapacity))
			if err != nil {
				return nil, err
			}
			return permit.Release, nil
		}
	}
	return s.redis.Server, starters, nil
}

// recipeStarter creates a semaphore of the recipe, with a connection of its own. Its keys and holder IDs are like those
// of Redis mode and the library, because Redis's time grows with their lengths.
func (b *bench) recipeStarter(redis redisServer, name string) (jobStarter, error) {
	stem := "sem:" + name + ":"
	permits := stem + "permits"
	holders := stem + "holders"
	acquireScript := redis.MustDo(b.t, "SCRIPT", "LOAD", recipeAcquire)
	releaseScript := redis.MustDo(b.t, "SCRIPT", "LOAD", recipeRelease)
	for range customerCapacity {
		redis.MustDo(b.t, "RPUSH", permits, "p")
	}

	conn, err := dialRaw(redis.address())
	if err != nil {
		return nil, err
	}
	b.t.Cleanup(func() { conn.Close() })
	call := func(command ...any) error {
		if _, err := conn.Write(resp.Append(nil, command...)); err != nil {
			return err
		}
		return receiveSuccess(conn)
	}

	return func() (func() error, error) {
		id := rand.Text()
		if err := call("EVALSHA", acquireScript, 3, permits, holders, stem+"token", id, leaseMillis); err != nil {
			return nil, err
		}
		return func() error { return call("EVALSHA", releaseScript, 2, permits, holders, id) }, nil
	}, nil
}

// redisTimeOfJobs records one round, in which each customer has up to overlap jobs at a time.
func (b *bench) redisTimeOfJobs(ctx context.Context, load, system string, redis *redisd.Server, starters []jobStarter, overlap int) error {
	if _, err := runJobs(ctx, starters, overlap, b.leadIn()); err != nil {
		return err
	}

	scriptsBefore := scriptTime(redis)
	cpuBefore, err := cpuTime(redis.Pid())
	if err != nil {
		return err
	}
	jobs, err := runJobs(ctx, starters, overlap, b.duration)
	if err != nil {
		return err
	}
	cpuAfter, err := cpuTime(redis.Pid())
	if err != nil {
		return err
	}
	scriptsAfter := scriptTime(redis)

	b.record(load, system, unitScriptTime, float64((scriptsAfter-scriptsBefore).Microseconds())/float64(jobs))
	b.record(load, system, unitRedisCPU, float64((cpuAfter-cpuBefore).Microseconds())/float64(jobs))
	return nil
}

// runJobs runs the jobs of all customers for some time, and returns how many there were.
func runJobs(ctx context.Context, starters []jobStarter, overlap int, duration time.Duration) (int64, error) {
	var jobs atomic.Int64
	var stopping atomic.Bool
	var loops sync.WaitGroup
	errs := make([]error, len(starters))
	for i, start := range starters {
		loops.Go(func() {
			count, err := runJobsOfCustomer(start, overlap, &stopping)
			jobs.Add(count)
			errs[i] = err
		})
	}

	interrupted := sleep(ctx, duration)
	stopping.Store(true)
	loops.Wait()
	return jobs.Load(), errors.Join(append(errs, interrupted)...)
}

// runJobsOfCustomer starts jobs until stopping is set, and ends the oldest whenever overlap of them are running.
func runJobsOfCustomer(start jobStarter, overlap int, stopping *atomic.Bool) (jobs int64, err error) {
	var running []func() error
	for !stopping.Load() {
		release, err := start()
		if err != nil {
			return jobs, err
		}
		jobs++

		running = append(running, release)
		if len(running) < overlap {
			continue
		}
		if err := running[0](); err != nil {
			return jobs, err
		}
		running = running[1:]
	}

	for _, release := range running {
		if err := release(); err != nil {
			return jobs, err
		}
	}
	return jobs, nil
}

// scriptTime returns the time that Redis has spent in functions and scripts, by its own statistics.
func scriptTime(redis *redisd.Server) time.Duration {
	var total time.Duration
	for _, command := range []string{"fcall", "evalsha"} {
		var calls, microseconds int64
		_, _ = fmt.Sscanf(redis.Field("cmdstat_"+command), "calls=%d,usec=%d", &calls, &microseconds) // no field before the first call
		total += time.Duration(microseconds) * time.Microsecond
	}
	return total
}
