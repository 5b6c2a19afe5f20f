package rawclients

import (
	"context"
	"sync"
)

// tasks owns goroutines, of which a few run while the others wait in line. Without raw clients, there are none.
type tasks struct {
	ctx     context.Context
	turns   chan struct{} // has an element for each that runs
	limit   int           // of count
	running sync.WaitGroup

	mu    sync.Mutex
	count int // of those that run or wait
}

func newTasks(ctx context.Context, atOnce, limit int) *tasks {
	return &tasks{ctx: ctx, turns: make(chan struct{}, atOnce), limit: limit}
}

// start runs a task when it is its turn, and does not block. It returns false if there are too many, or ctx is done.
func (t *tasks) start(task func(context.Context)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count == t.limit || t.ctx.Err() != nil {
		return false
	}

	t.count++
	t.running.Go(func() {
		t.turns <- struct{}{} // once ctx is done, all tasks end at once
		task(t.ctx)
		<-t.turns

		t.mu.Lock()
		defer t.mu.Unlock()
		t.count--
	})
	return true
}

// waiting returns how many tasks wait for their turn.
func (t *tasks) waiting() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, t.count-cap(t.turns))
}

// wait waits for all tasks. ctx must be done.
func (t *tasks) wait() {
	t.mu.Lock() // start has either added its goroutine by now, or sees that ctx is done
	t.limit = t.count
	t.mu.Unlock()
	t.running.Wait()
}
