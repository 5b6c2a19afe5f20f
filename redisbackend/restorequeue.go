package redisbackend

import (
	"context"
	"errors"
	"fmt"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

// reportLockout wakes restoreQueues if a call has found the gate closed. Each heartbeat does so again.
func (w *worker) reportLockout(err error) {
	if len(w.waiters) == 0 || !errors.Is(err, conn.ErrGateClosed) {
		return
	}
	w.lockedOut = true
	select {
	case w.env.lockedOut <- struct{}{}:
	default:
	}
}

// restoreQueues puts back the waiters that another server's restore has cleared away, until ctx is done. This server may
// have lost nothing of their semaphore, and then does not restore it. A resync would bring them back too, but only after
// the gate has opened, when new requests can overtake them.
//
// It says nothing about grants. This server may have read Redis after the loss, and would declare the lost ones ended.
func restoreQueues(ctx context.Context, env *env, client *conn.Client, ws *workers) {
	r := &restorer{env: env, client: client, workers: ws} // with a tally of its own, which nobody reports
	for sleep(ctx, tickInterval) {
		select {
		case <-ctx.Done():
			return
		case <-env.lockedOut:
		}

		var names []string
		ws.each(func(w *worker) {
			if w.lockedOut {
				w.lockedOut = false
				names = append(names, w.name)
			}
		})
		if err := forEach(names, func(name string) error { return r.restoreQueue(ctx, name) }); err != nil {
			env.Logger.Debug("restore of waiters is interrupted", "error", err) // they still return with the resync
		}
	}
}

func (r *restorer) restoreQueue(ctx context.Context, name string) error {
	if r.env.memory.requiredRevision(name) == script.LostRevision {
		return nil // this server's own restore includes the waiters
	}

	j := job{restorer: r, name: name, loss: script.Loss{ClosesGate: true, Rejoins: true}}
	isNeeded, err := j.ask(ctx, script.Rejoin{})
	if isNeeded {
		err = j.complete(ctx, r.workers.queueOf(name))
	}
	if err != nil {
		return fmt.Errorf("restore the waiters of %q: %w", name, err)
	}
	return nil
}
