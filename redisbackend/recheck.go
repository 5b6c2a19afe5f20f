package redisbackend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

const (
	// recheckInterval is how long a server may take to learn what has happened without it.
	recheckInterval = 9 * time.Second
	// recheckRetry is the pause after a pass that has failed.
	recheckRetry = time.Second
	// recheckPause is the pause per idle semaphore. With it, both passes send fewer commands a second than the reconciler.
	recheckPause = probePause * 3 / 4
)

// rechecker keeps the memory up to date with the changes that other servers make. Without it, a grant would be known
// only to the server that made it, and would be lost with the first deployment.
//
// It has two passes: refresh for the semaphores in the memory, and discover for the others. They run apart, because a
// million unused semaphores must not delay the refresh, which also lets the memory forget.
type rechecker struct {
	env    *env
	client *conn.Client
}

// run rechecks until ctx is done. It calls attempted after its first try to read all semaphores.
func (r rechecker) run(ctx context.Context, attempted func()) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { r.repeat(ctx, r.refresh) })

	// Until the first pass has ended, the server protects little. So that one makes no pauses.
	err := r.discover(ctx, 0)
	attempted()
	for err != nil && sleep(ctx, recheckRetry) {
		err = r.discover(ctx, 0)
	}
	r.repeat(ctx, func(ctx context.Context) error { return r.discover(ctx, recheckPause) })
}

// repeat starts a pass every recheckInterval, or as soon as the previous one has ended.
func (r rechecker) repeat(ctx context.Context, pass func(context.Context) error) {
	delay := recheckInterval
	for sleep(ctx, delay) {
		began := time.Now()
		err := pass(ctx)
		delay = recheckInterval - time.Since(began)
		if err != nil {
			r.env.Logger.Debug("recheck failed", "error", err) // the health check logs an outage
			delay = recheckRetry
		}
	}
}

// refresh recalls the semaphores in the memory that others have changed.
func (r rechecker) refresh(ctx context.Context) error {
	memory := r.env.memory
	began, err := r.client.Stamp(ctx)
	if err != nil {
		return fmt.Errorf("read stamp: %w", err)
	}

	reader := newWalker(r.client.Redis(), r.env.layout)
	var pause time.Duration
	for names := range slices.Chunk(memory.names(), walkBatch) {
		sleep(ctx, pause)
		states, err := reader.states(ctx, names)
		if err != nil {
			return err
		}
		changed, idle := memory.compare(states)
		if err := r.recallAll(ctx, changed); err != nil {
			return err
		}
		pause = time.Duration(idle) * recheckPause
	}
	memory.finishRefresh(began)
	return nil
}

// discover recalls the semaphores that the memory lacks, unless they are disposable.
func (r rechecker) discover(ctx context.Context, pause time.Duration) error {
	losses := r.client.LostWrites()
	if !r.env.memory.isWhole() {
		return errors.New("a restore is in progress") // it could remember a stray
	}
	began, err := r.client.Stamp(ctx)
	if err != nil {
		return fmt.Errorf("read stamp: %w", err)
	}

	reader := newWalker(r.client.Redis(), r.env.layout)
	isComplete := true
	err = reader.walk(ctx, func(page *semaphore.KeyPage) error {
		unknown := r.env.memory.unknown(page.Keys)
		inUse, err := reader.inUse(ctx, unknown, began)
		if err != nil {
			return err
		}
		if err := r.recallAll(ctx, inUse); err != nil {
			return err
		}
		isComplete = isComplete && len(r.env.memory.unknown(inUse)) == 0

		if page.Next != 0 {
			sleep(ctx, time.Duration(len(unknown))*pause)
		}
		return nil
	})
	if err != nil {
		return err
	}

	// No watermark guards the plain reads. After a loss, they would have missed semaphores.
	if _, err := r.client.Stamp(ctx); err != nil {
		return fmt.Errorf("read stamp: %w", err)
	}
	if r.client.LostWrites() != losses {
		return errors.New("lost writes have interrupted it")
	}
	if isComplete && !reader.hasSkipped {
		r.env.memory.finishDiscovery(began)
	}
	return nil
}

// recallAll recalls semaphores. It skips those with a problem of their own.
func (r rechecker) recallAll(ctx context.Context, names []string) error {
	return forEach(names, func(name string) error {
		err := r.recall(ctx, name)
		if err == nil || errors.Is(err, script.ErrLost) || isMigrating(err) || isDamaged(err) {
			return nil
		}
		return fmt.Errorf("recall %q: %w", name, err)
	})
}

// recall reads a semaphore into the memory, page by page.
func (r rechecker) recall(ctx context.Context, name string) error {
	command := func(call *script.Call) []any { return r.env.caller.RecallCommand(name, call) }
	var start script.Horizon
	var cursor semaphore.Number
	for {
		call := newSideCall(r.env, name, []*script.Op{{Request: script.Recall{Cursor: int64(cursor)}}}, command)
		call.isRemembered = true
		r.client.Submit(call)
		reply, err := call.wait(ctx)
		if err != nil {
			return err
		}

		journal := &reply.Journal
		if cursor == 0 {
			start = script.Horizon{Stamp: journal.Stamp, Token: journal.After.LastToken()}
		}
		if journal.Unaccounted {
			return nil
		}

		cursor, _ = reply.Results[0].Value.(semaphore.Number)
		if cursor == 0 {
			r.env.memory.completeRecall(name, start)
			return nil
		}
	}
}
