package rawclients

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

const (
	// watchers is the number of connections that may watch a semaphore with missing permits. As many semaphores may be
	// observed at once.
	watchers = 8
	// maxWatches is the number of semaphores that can have a watch, or wait for one.
	maxWatches = 4096
	// busyGraces is for how many grace periods a semaphore counts as busy: 10 minutes by default.
	busyGraces = 200
)

// errInUse means that a semaphore's missing permits were in use, or may have been. It is the error of a failed WATCH.
const errInUse = redis.TxFailedErr

// Config configures a Replenisher and a Reserver.
type Config struct {
	Caller  script.Caller
	Client  redis.UniversalClient
	Workers Workers
	// Grace is how long the List of free permits must stay untouched before the missing ones count as lost.
	Grace time.Duration

	Logger      *slog.Logger
	Replenished prometheus.Counter // permits
}

// Workers are the server's workers, which send the requests of its clients.
type Workers interface {
	// Do executes requests that have begun at a time.
	Do(requests []semaphore.Request, began time.Time) []semaphore.Reply
	// Prepare completes a call that bypasses the worker, and Follow takes its reply.
	Prepare(name string, call *script.Call) error
	Follow(name string, reply *script.Reply)
	// EndReserving ends an attempt of the Reserver. Unless it has failed, there may be a permit to grant.
	EndReserving(name string, hasFailed bool)
}

// A Replenisher replaces the permits of raw clients that have crashed between BRPOP and ZADD. It is safe for concurrent use.
type Replenisher struct {
	Config
	watches      *tasks
	observations *tasks

	mu       sync.Mutex
	repairs  map[string]*repair // Invariant: each has a watch, is observed, or has been busy
	prunedAt time.Time          // when repairs last lost those that are at rest
}

// A repair is the state of one semaphore.
//
//	at rest -> watched    permits are missing
//	watched -> at rest    the List has stayed untouched, and the permits are replaced
//	watched -> observed   it has not; the semaphore is busy from now on
//	observed -> at rest   the readings show which permits are lost, or that none is
//
// An observation takes minutes, so the semaphore can be watched again meanwhile.
type repair struct {
	watch      *watch // the one that is waiting or in progress, or nil
	isObserved bool
	busyAt     time.Time // when raw clients were last seen to have the last free permit, or a missing one
}

// A watch is one grace period of a semaphore.
type watch struct {
	added int64         // set before done is closed
	done  chan struct{} // closed when the watch has ended
}

// NewReplenisher returns a Replenisher that works until ctx is done. It must then be awaited.
func NewReplenisher(ctx context.Context, cfg Config) *Replenisher {
	return &Replenisher{
		Config:       cfg,
		watches:      newTasks(ctx, watchers, maxWatches),
		observations: newTasks(ctx, watchers, watchers),
		repairs:      map[string]*repair{},
	}
}

// Wait waits for the Replenisher's goroutines.
func (r *Replenisher) Wait() {
	r.watches.wait()
	r.observations.wait()
}

// Reconcile answers SEM.RECONCILE. If permits are missing, it waits for a watch, but not beyond ctx.
func (r *Replenisher) Reconcile(ctx context.Context, request semaphore.Reconcile, began time.Time) semaphore.Reply {
	replies := r.Workers.Do([]semaphore.Request{request, script.Maintain{Key: request.Key}}, began)
	expired, succeeded := replies[0].Value.(semaphore.Number)
	missing, _ := replies[1].Value.(semaphore.Number)
	if !succeeded || missing == 0 {
		return replies[0]
	}

	w := r.startWatch(request.Key)
	select {
	case <-w.done:
		return semaphore.Reply{Value: expired + semaphore.Number(w.added)}
	case <-ctx.Done():
		return replies[0]
	}
}

// Suspect starts the repair of a semaphore with missing permits.
func (r *Replenisher) Suspect(name string) { r.startWatch(name) }

// MarkBusy records that a semaphore's permits pass from one raw client to the next.
func (r *Replenisher) MarkBusy(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repairOf(name).busyAt = time.Now()
}

// repairOf returns the repair of a semaphore, which it creates if necessary. The caller holds mu.
func (r *Replenisher) repairOf(name string) *repair {
	if time.Since(r.prunedAt) > r.Grace {
		r.prunedAt = time.Now()
		maps.DeleteFunc(r.repairs, func(_ string, state *repair) bool {
			return state.watch == nil && !state.isObserved && !r.isBusy(state)
		})
	}
	if r.repairs[name] == nil {
		r.repairs[name] = new(repair)
	}
	return r.repairs[name]
}

func (r *Replenisher) isBusy(state *repair) bool {
	return time.Since(state.busyAt) < busyGraces*r.Grace
}

// startWatch returns the watch of a semaphore, which it starts if there is none.
func (r *Replenisher) startWatch(name string) *watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.repairOf(name)
	if state.watch != nil {
		return state.watch
	}

	w := &watch{done: make(chan struct{})}
	if r.watches.start(func(ctx context.Context) { r.watch(ctx, name, state) }) {
		state.watch = w
	} else {
		close(w.done) // the reconciler finds the semaphore again
	}
	return w
}

// watch runs the watch of a repair. If that adds nothing, it starts an observation.
func (r *Replenisher) watch(ctx context.Context, name string, state *repair) {
	r.mu.Lock()
	isBusy := r.isBusy(state)
	r.mu.Unlock()

	added, err := r.tryGrace(ctx, name, isBusy)
	r.conclude(ctx, name, added, err)

	r.mu.Lock()
	defer r.mu.Unlock()
	state.watch.added = added
	close(state.watch.done)
	state.watch = nil
	if added > 0 || state.isObserved {
		return
	}

	state.isObserved = r.observations.start(func(ctx context.Context) {
		added, err := r.observe(ctx, name)
		r.conclude(ctx, name, added, err)

		r.mu.Lock()
		defer r.mu.Unlock()
		state.isObserved = false
	})
}

// tryGrace is replenishIfQuiet, unless a quiet List would prove nothing. That is so if a busy semaphore has no free
// permit, because all of them may have come to slow or paused clients.
func (r *Replenisher) tryGrace(ctx context.Context, name string, isBusy bool) (int64, error) {
	if isBusy {
		reading, err := r.read(ctx, name)
		if err != nil || reading.Free == 0 {
			return 0, err
		}
	}
	return r.replenishIfQuiet(ctx, name)
}

// conclude records the outcome of a watch or an observation.
func (r *Replenisher) conclude(ctx context.Context, name string, added int64, err error) {
	switch {
	case errors.Is(err, errInUse):
		r.MarkBusy(name)
	case err != nil && ctx.Err() == nil:
		r.Logger.Warn("cannot replenish missing permits", "semaphore", name, "error", err)
	case added > 0:
		r.Replenished.Add(float64(added))
		r.Logger.Info("replenished missing permits", "semaphore", name, "permits", added)
	}
}

func (r *Replenisher) read(ctx context.Context, name string) (script.Reading, error) {
	function, keys := r.Caller.ReadPermits(name)
	numbers, err := r.Client.FCall(ctx, function, keys).Int64Slice()
	if err != nil {
		return script.Reading{}, fmt.Errorf("read permits: %w", err)
	}
	return script.Reading{Missing: numbers[0], Free: numbers[1], Reconciled: numbers[2]}, nil
}
