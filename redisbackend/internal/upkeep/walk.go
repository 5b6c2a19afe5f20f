package upkeep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

const (
	// walkBatch is the number of semaphores that are read in one round trip.
	walkBatch = 500
	// walkPause is the pause per semaphore. A probe costs Redis about 10 µs, so the reconciler takes about 0.5 % of
	// Redis's time. The other servers read only the state, which costs a quarter of that.
	walkPause = 2 * time.Millisecond
)

// runWalks reads all semaphores, and then starts a walk at every multiple of the interval, until ctx is done.
func (k *Keeper) runWalks(ctx context.Context) {
	began := time.Now()
	wasFailing := false // a lasting failure is logged once
	for {
		var err error
		if k.isWhole.Load() {
			err = k.walkSlowly(ctx)
		} else {
			err = k.readAll(ctx)
		}

		// The health check logs an outage.
		isFailing := err != nil && !errors.Is(conn.Classify(err), conn.ErrUnavailable) && !errors.Is(err, errJoined)
		if isFailing && !wasFailing && ctx.Err() == nil {
			k.Logger.Warn("cannot read the semaphores", "error", err)
		}
		wasFailing = isFailing

		delay := k.WalkEvery - time.Since(began)%k.WalkEvery
		if !k.isWhole.Load() || k.hasRestored.Load() {
			delay = timing.Retry
		} else if err != nil {
			delay = min(delay, timing.HealthCheck) // the copy may still lack what a missing message had
		}
		if !wakeup.Sleep(ctx, delay, k.walkNow) {
			return
		}
	}
}

// walkAfterRestore starts a walk, because the other servers may have restored more than this one knew. And raw clients get
// no permit until a call has filled the List again.
func (k *Keeper) walkAfterRestore() {
	k.hasRestored.Store(true)
	wakeup.Notify(k.walkNow)
}

// readAll is the first walk. Until it has ended, the server protects little. So it makes no pauses.
func (k *Keeper) readAll(ctx context.Context) error {
	k.sharer.greet(ctx)
	joins := k.joins.Load()
	if err := k.client.CheckGates(ctx); err != nil {
		return err
	}
	if !k.NoRestore {
		if err := k.walk(ctx, false, 0); err != nil {
			return err
		}
	}

	// No watermark guards the plain reads. After a loss, they would have missed semaphores.
	if err := k.client.CheckGates(ctx); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.joins.Load() != joins {
		return errJoined
	}
	k.isWhole.Store(true)
	return nil
}

// walkSlowly is a later walk. It reconciles after a restore, or if no other server has just done so.
func (k *Keeper) walkSlowly(ctx context.Context) error {
	hasRestored := k.hasRestored.Swap(false)
	isLocked, err := k.tryLock(ctx)
	reconciles := isLocked || hasRestored

	pause := walkPause
	if hasRestored {
		pause /= 10 // raw clients are waiting for their Lists
	}

	began := time.Now()
	if err == nil && (reconciles || !k.NoRestore) {
		err = k.walk(ctx, reconciles, pause)
	}
	if err != nil {
		k.hasRestored.CompareAndSwap(false, hasRestored)
		return err
	}
	if reconciles {
		k.Metrics.Passes.Inc()
		k.Metrics.PassSeconds.Observe(time.Since(began).Seconds())
	}
	return nil
}

// walk visits all semaphores, with a pause for each.
func (k *Keeper) walk(ctx context.Context, reconciles bool, pause time.Duration) error {
	joins := k.joins.Load()
	stamp := k.stamp.Load()
	for page, err := range k.registry.pages(ctx) {
		if err != nil {
			return err
		}
		if k.joins.Load() != joins {
			return errJoined
		}
		if err := k.visit(ctx, page.Keys, stamp, reconciles); err != nil {
			return err
		}
		if page.Next == 0 {
			break
		}

		pagePause := time.Duration(len(page.Keys)) * pause
		if reconciles {
			if err := k.extendLock(ctx, 2*pagePause+time.Millisecond); err != nil {
				return err
			}
		}
		wakeup.Sleep(ctx, pagePause, nil)
	}

	// A call finds out whether such a semaphore was deleted, has lost its keys, or must only be registered again.
	for names := range slices.Chunk(k.mirror.EndWalk(stamp), walkBatch) {
		k.maintain(names)
	}
	return nil
}

// visit brings the copies of semaphores up to date, in the walk that has begun at a stamp.
func (k *Keeper) visit(ctx context.Context, names []string, stamp int64, reconciles bool) error {
	states, err := k.registry.states(ctx, names)
	if err != nil {
		return err
	}
	if !k.NoRestore {
		if err := k.read(ctx, k.mirror.Outdated(states, stamp), states); err != nil {
			return err
		}
	}
	if reconciles && len(names) > 0 {
		return k.reconcile(ctx, states)
	}
	return nil
}

// read reads semaphores into the mirror. It skips those with a problem of their own.
func (k *Keeper) read(ctx context.Context, names []string, states map[string]script.State) error {
	var calls []*sideCall
	for _, name := range names {
		calls = append(calls, k.newRead(name, states[name].Grants()))
	}

	for round := range rounds(calls) {
		k.client.SendAside(ctx, asCalls(round))
		for _, call := range round {
			err := call.err
			if err != nil && !errors.Is(err, script.ErrLost) && !conn.IsMigrating(err) && !isDamaged(err) {
				return fmt.Errorf("read %q: %w", call.name, err)
			}
		}
	}
	return nil
}

// newRead returns the side call that reads a semaphore with about that many grants, page by page.
func (k *Keeper) newRead(name string, grants int) *sideCall {
	call := &sideCall{keeper: k, name: name, grants: min(grants, script.ReadPage), command: k.Caller.ReadCommand}
	call.Ops = []*script.Op{{Request: script.Read{}}}

	var start script.Horizon
	call.onReply = func(reply *script.Reply) {
		journal := &reply.Journal
		if start.Stamp == 0 {
			start = script.Horizon{Stamp: journal.Stamp, Token: journal.After.LastToken()}
		}

		cursor, _ := reply.Results[0].Value.(semaphore.Number)
		call.Ops[0].Request = script.Read{Cursor: int64(cursor)}
		if cursor == 0 {
			call.Ops = nil
			if journal.Horizon.Stamp == 0 {
				journal.Horizon = start // the pages have had all grants that existed then, and still do
			}
		}
		k.mirror.Apply(name, journal)
	}
	return call
}
