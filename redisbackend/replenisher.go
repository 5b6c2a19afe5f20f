package redisbackend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

const (
	// watchers is the number of connections that may watch a semaphore with missing permits. As many semaphores may be
	// observed at once.
	watchers = 8
	// maxShortfalls is the number of semaphores that can wait for a watcher.
	maxShortfalls = 4096
	// busyGraces is for how many grace periods a semaphore counts as busy: 10 minutes by default.
	busyGraces = 200
)

// errInUse means that a semaphore's missing permits were in use, or may have been. It is the error of a failed WATCH.
const errInUse = redis.TxFailedErr

// replenisher restores the permits of raw clients that have crashed between BRPOP and ZADD.
//
// A permit also looks missing while a healthy client is between those two commands, and on a busy semaphore some client
// always is. So a permit counts as lost only if nobody has touched the List for the grace period (grace.go), or if it
// stays missing in every reading of a minute (observe.go).
type replenisher struct {
	env     *env
	client  redis.UniversalClient
	workers *workers

	shortfalls chan *watch // for the watchers

	mu       sync.Mutex
	watches  map[string]*watch    // those in shortfalls or in progress
	observed map[string]bool      // the semaphores that have an observer
	busyAt   map[string]time.Time // when raw clients were last seen to have the last free permit, or a missing one
	prunedAt time.Time            // when busyAt last lost its old entries
}

// A watch is one grace period of a semaphore.
type watch struct {
	name     string
	restored int64         // set before done is closed
	done     chan struct{} // closed when the watch has ended
}

func newReplenisher(env *env, client redis.UniversalClient, workers *workers) *replenisher {
	return &replenisher{
		env:        env,
		client:     client,
		workers:    workers,
		shortfalls: make(chan *watch, maxShortfalls),
		watches:    map[string]*watch{},
		observed:   map[string]bool{},
		busyAt:     map[string]time.Time{},
	}
}

// reconcile answers SEM.RECONCILE. If permits are missing, it waits for a watch, but not beyond deadline.
func (r *replenisher) reconcile(ctx context.Context, request semaphore.Reconcile, began, deadline time.Time) semaphore.Reply {
	replies := make([]semaphore.Reply, 2)
	r.workers.do([]semaphore.Request{request, script.Maintain{Key: request.Key}}, replies, began)
	expired, succeeded := replies[0].Value.(semaphore.Number)
	missing, _ := replies[1].Value.(semaphore.Number)
	if !succeeded || missing == 0 {
		return replies[0]
	}

	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	w := r.report(request.Key)
	select {
	case <-w.done:
		return semaphore.Reply{Value: expired + semaphore.Number(w.restored)}
	case <-ctx.Done():
		return replies[0]
	}
}

// report hands a semaphore with missing permits to the watchers, unless they have it already.
func (r *replenisher) report(name string) *watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.watches[name]; w != nil {
		return w
	}

	w := &watch{name: name, done: make(chan struct{})}
	select {
	case r.shortfalls <- w:
		r.watches[name] = w
	default:
		close(w.done) // the next pass finds the semaphore again
	}
	return w
}

// run runs the watchers and their observers, until ctx is done.
func (r *replenisher) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for range watchers {
		running.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case w := <-r.shortfalls:
					r.watch(ctx, w, &running)
				}
			}
		})
	}
}

// watch runs a watch. If that restores nothing, it starts an observer in running.
func (r *replenisher) watch(ctx context.Context, w *watch, running *sync.WaitGroup) {
	restored, err := r.tryGrace(ctx, w.name)
	r.conclude(ctx, w.name, restored, err)

	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.watches, w.name)
	w.restored = restored
	close(w.done)

	if restored > 0 || r.observed[w.name] || len(r.observed) == watchers {
		return
	}
	r.observed[w.name] = true
	running.Go(func() {
		restored, err := r.observe(ctx, w.name)
		r.conclude(ctx, w.name, restored, err)

		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.observed, w.name)
	})
}

// tryGrace is replenishIfQuiet, unless a quiet List would prove nothing. That is so if a busy semaphore has no free
// permit, because all of them may have come to slow or paused clients.
func (r *replenisher) tryGrace(ctx context.Context, name string) (int64, error) {
	if r.isBusy(name) {
		reading, err := r.read(ctx, name)
		if err != nil || reading.Free == 0 {
			return 0, err
		}
	}
	return r.replenishIfQuiet(ctx, name)
}

// conclude records the outcome of a watch or an observation.
func (r *replenisher) conclude(ctx context.Context, name string, restored int64, err error) {
	switch {
	case errors.Is(err, errInUse):
		r.markBusy(name)
	case err != nil && ctx.Err() == nil:
		r.env.Logger.Warn("cannot restore missing permits", "semaphore", name, "error", err)
	case restored > 0:
		r.env.Metrics.reconciled.Add(float64(restored))
		r.env.Logger.Info("restored missing permits", "semaphore", name, "permits", restored)
	}
}

func (r *replenisher) markBusy(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.prunedAt) > r.env.ReconcileEvery {
		r.prunedAt = time.Now()
		maps.DeleteFunc(r.busyAt, func(_ string, at time.Time) bool { return !r.isRecent(at) })
	}
	r.busyAt[name] = time.Now()
}

func (r *replenisher) isBusy(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isRecent(r.busyAt[name])
}

func (r *replenisher) isRecent(t time.Time) bool {
	return time.Since(t) < busyGraces*r.env.ReconcileGrace
}

func (r *replenisher) read(ctx context.Context, name string) (script.Reading, error) {
	function, keys := r.env.caller.ReadPermits(name)
	numbers, err := r.client.FCall(ctx, function, keys).Int64Slice()
	if err != nil {
		return script.Reading{}, fmt.Errorf("read permits: %w", err)
	}
	return script.Reading{Missing: numbers[0], Free: numbers[1], Reconciled: numbers[2]}, nil
}
