package redisbackend

import (
	"context"
	"sync"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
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

// workers is the set of key workers, one for each semaphore in use.
type workers struct {
	env    *env
	byName sync.Map // string -> *worker
}

func newWorkers(env *env) *workers { return &workers{env: env} }

// lock returns the locked worker of a semaphore, which it creates if necessary.
func (ws *workers) lock(name string) *worker {
	for {
		entry, ok := ws.byName.Load(name)
		if !ok {
			entry, _ = ws.byName.LoadOrStore(name, newWorker(ws.env, name))
		}
		w := entry.(*worker)
		w.mu.Lock()
		if w.phase != removed {
			return w
		}
		w.mu.Unlock() // workers.run has just removed this worker, so get a new one
	}
}

// do executes requests and waits for their replies. The calls of all semaphores are submitted together, so that
// they share a round trip.
func (ws *workers) do(requests []semaphore.Request, replies []semaphore.Reply, began time.Time) {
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
	returnBy := began.Add(ws.env.Hold)
	for i := 0; i < len(requests); {
		w := ws.lock(requests[i].Semaphore())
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
		ws.env.send(calls[0], returnBy)
	} else {
		ws.env.submit(calls...)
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
func (ws *workers) wake(name string) {
	if w, ok := ws.byName.Load(name); ok {
		w.(*worker).wake()
	}
}

// each calls visit for every worker, under its lock, and submits the resulting calls together.
func (ws *workers) each(visit func(*worker)) {
	var calls []conn.Call
	for _, entry := range ws.byName.Range {
		w := entry.(*worker)
		w.mu.Lock()
		visit(w)
		if w.claimCall() {
			calls = append(calls, w)
		}
		w.mu.Unlock()
	}
	ws.env.submit(calls...)
}

// run drives deadlines, retries and heartbeats, and removes idle workers. When ctx is done, it fails all requests.
func (ws *workers) run(ctx context.Context) {
	var elapsed time.Duration
	for timing.Sleep(ctx, tickInterval, nil) {
		elapsed += tickInterval
		heartbeat := elapsed%heartbeatInterval == 0
		now := time.Now()
		ws.each(func(w *worker) {
			if heartbeat && w.idle() {
				w.phase = removed
				ws.byName.Delete(w.name)
				return
			}
			w.tick(now, heartbeat)
		})
	}
	ws.env.halted.Store(true)
	ws.each((*worker).halt)
}

// drain detaches all waiters, and waits until each worker has finished its requests or cannot reach Redis.
func (ws *workers) drain(ctx context.Context) {
	for {
		busy := false
		ws.each(func(w *worker) {
			// This is repeated, because Redis may have queued more waiters since the last round.
			for _, o := range w.waiters {
				w.leave(o, savePosition, semaphore.ErrShutdown)
			}
			hasWork := w.phase == submitted || w.hasUnsent()
			if hasWork && !w.failing() {
				busy = true
			}
		})
		if !busy || !timing.Sleep(ctx, drainInterval, nil) {
			return
		}
	}
}
