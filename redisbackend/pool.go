package redisbackend

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/upkeep"
	"github.com/semserver/semserver/semaphore"
)

const (
	// tickInterval is the resolution of deadlines, and the pause before a failed call is retried.
	tickInterval = 100 * time.Millisecond
	// heartbeatInterval is how often a worker with waiters calls Redis. That keeps the server from being evicted,
	// finds permits that raw clients have released, and makes up for lost messages.
	heartbeatInterval = 5 * tickInterval
	// drainInterval is how often a closing engine checks whether its workers are done.
	drainInterval = 5 * time.Millisecond
)

// A pool is the set of key workers, one for each semaphore in use, and has the limits that they share.
type pool struct {
	Config
	caller script.Caller
	keeper *upkeep.Keeper
	byName sync.Map // string -> *worker

	// These are the methods of conn.Client and rawclients.Reserver, except in tests.
	submit    func(...conn.Call)
	send      func(conn.Call, time.Time)
	watermark func(key string) (*conn.Watermark, error)
	reserve   func(name string) bool

	// These are the constants in wait.go, except in tests.
	maxBlocking  time.Duration
	leaveTimeout time.Duration

	admissions admissionControl
	tokenFloor tokenFloor
	sequence   atomic.Uint64 // numbers calls and tickets
	waiters    atomic.Int64  // unanswered acquires with a WAIT
	halted     atomic.Bool   // all requests fail with SHUTDOWN
}

func newPool(cfg Config, caller script.Caller, keeper *upkeep.Keeper) *pool {
	p := &pool{Config: cfg, caller: caller, keeper: keeper, maxBlocking: maxBlocking, leaveTimeout: leaveTimeout}
	// A random start keeps the tickets of different servers apart. Lua's numbers are exact up to 2^53.
	p.sequence.Store(rand.Uint64N(1 << 52))
	return p
}

// atQuota reports whether the server's copy of the grants has reached Limits.MaxMemory. The copy must have them all, so
// the server can bound its memory only by making no more of them.
func (p *pool) atQuota() bool {
	return p.Limits.MaxMemory > 0 && p.keeper.UsedMemory() >= p.Limits.MaxMemory
}

// lock returns the locked worker of a semaphore, which it creates if necessary.
func (p *pool) lock(name string) *worker {
	for {
		entry, ok := p.byName.Load(name)
		if !ok {
			entry, _ = p.byName.LoadOrStore(name, newWorker(p, name))
		}
		w := entry.(*worker)
		w.mu.Lock()
		if w.phase != removed {
			return w
		}
		w.mu.Unlock() // pool.run has just removed this worker, so get a new one
	}
}

// do executes requests and waits for their replies. The calls of all semaphores are submitted together, so that
// they share a round trip.
func (p *pool) do(requests []semaphore.Request, replies []semaphore.Reply, began time.Time) {
	var batch sync.WaitGroup
	batch.Add(len(requests))

	ops := make([]op, len(requests))
	onlyReleases := true
	onlyUrgent := true
	for i, request := range requests {
		_, isRelease := request.(semaphore.Release)
		onlyReleases = onlyReleases && isRelease
		onlyUrgent = onlyUrgent && isUrgent(request)
		ops[i] = op{
			Op:             script.Op{Request: request},
			reply:          &replies[i],
			batch:          &batch,
			leadingRelease: onlyReleases,
			leadingUrgent:  onlyUrgent,
		}
	}

	// Consecutive requests for one semaphore are added under one lock, so they go into the same call.
	var calls []conn.Call
	returnBy := began.Add(p.Hold)
	for i := 0; i < len(requests); {
		w := p.lock(requests[i].Semaphore())
		for ; i < len(requests) && requests[i].Semaphore() == w.name; i++ {
			if err := checkSupported(requests[i]); err != nil {
				ops[i].respond(semaphore.Reply{Err: err})
				continue
			}
			o := detachIfWaiting(&ops[i])
			w.add(o, began)
			if o.deadline.Before(returnBy) {
				returnBy = o.deadline
			}
		}
		if w.claimCall() {
			calls = append(calls, w)
		}
		w.mu.Unlock()
	}

	// This goroutine would only wait for a single call, so it may as well send it.
	if len(calls) == 1 {
		p.send(calls[0], returnBy)
	} else {
		p.submit(calls...)
	}
	batch.Wait()
}

// detachIfWaiting returns a copy of o if it may wait, and otherwise o. A waiter outlives its call of Do. As an element
// of that call's array, it would keep all the other requests in memory.
func detachIfWaiting(o *op) *op {
	if acquire, ok := o.Request.(semaphore.Acquire); ok && acquire.Wait > 0 {
		return new(*o)
	}
	return o
}

// wake makes a semaphore's worker call Redis, if there is one.
func (p *pool) wake(name string) {
	if w, ok := p.byName.Load(name); ok {
		w.(*worker).wake()
	}
}

// each calls visit for every worker, under its lock, and submits the resulting calls together.
func (p *pool) each(visit func(*worker)) {
	var calls []conn.Call
	for _, entry := range p.byName.Range {
		w := entry.(*worker)
		w.mu.Lock()
		visit(w)
		if w.claimCall() {
			calls = append(calls, w)
		}
		w.mu.Unlock()
	}
	p.submit(calls...)
}

// run drives deadlines, retries and heartbeats, and removes idle workers. When ctx is done, it fails all requests.
func (p *pool) run(ctx context.Context) {
	var elapsed time.Duration
	for wakeup.Sleep(ctx, tickInterval, nil) {
		elapsed += tickInterval
		heartbeat := elapsed%heartbeatInterval == 0
		now := time.Now()
		p.each(func(w *worker) {
			if heartbeat && w.idle() {
				w.phase = removed
				p.byName.Delete(w.name)
				return
			}
			w.tick(now, heartbeat)
		})
	}
	p.halted.Store(true)
	p.each((*worker).halt)
}

// drain detaches all waiters, and waits until each worker has finished its requests or cannot reach Redis.
func (p *pool) drain(ctx context.Context) {
	for {
		busy := false
		p.each(func(w *worker) {
			// This is repeated, because Redis may have queued more waiters since the last round.
			for _, o := range w.waiters {
				w.leave(o, savePosition, semaphore.ErrShutdown)
			}
			hasWork := w.phase == submitted || w.hasUnsent()
			if hasWork && !w.failing() {
				busy = true
			}
		})
		if !busy || !wakeup.Sleep(ctx, drainInterval, nil) {
			return
		}
	}
}
