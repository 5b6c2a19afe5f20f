package limit

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// Gate limits the total size of the work in progress. The caller chooses the unit, such as the rows of a listing. It is
// safe for concurrent use.
//
// Work passes three queues of the same width: that of its client, that of its user, and the common one. So however much a
// client or a user sends, at most one width of it is ahead of anyone else's.
type Gate struct {
	width int64

	mu     sync.Mutex
	queues map[any]*queue // by Client, user name or everyone; only those that are in use
}

// everyone is the key of the common queue.
type everyone struct{}

type queue struct {
	room  *semaphore.Weighted
	users int // the calls that have passed or are waiting; guarded by Gate.mu
}

// NewGate returns a gate that has room for work of this total size.
func NewGate(width int) *Gate { return &Gate{width: int64(width), queues: map[any]*queue{}} }

// Enter waits until there is room for work of this size, which must not exceed the gate's width. It reports false if ctx
// ends first. Otherwise the caller must call leave. If others wait for this gate, it should not wait for its client meanwhile.
func (g *Gate) Enter(ctx context.Context, client Client, size int) (leave func(), ok bool) {
	return g.pass(client, size, func(q *queue) bool { return q.room.Acquire(ctx, int64(size)) == nil })
}

// TryEnter is like Enter, but does not wait.
func (g *Gate) TryEnter(client Client, size int) (leave func(), ok bool) {
	return g.pass(client, size, func(q *queue) bool { return q.room.TryAcquire(int64(size)) })
}

// pass calls acquire for each of the three queues, until it fails.
func (g *Gate) pass(client Client, size int, acquire func(*queue) bool) (leave func(), ok bool) {
	keys := []any{client, client.User, everyone{}}
	queues := g.join(keys)

	passed := 0
	leave = func() {
		for _, q := range queues[:passed] {
			q.room.Release(int64(size))
		}
		g.quit(keys)
	}

	for _, q := range queues {
		if !acquire(q) {
			leave()
			return nil, false
		}
		passed++
	}
	return leave, true
}

// join returns the queues with the given keys, and keeps them until quit.
func (g *Gate) join(keys []any) []*queue {
	g.mu.Lock()
	defer g.mu.Unlock()

	queues := make([]*queue, len(keys))
	for i, key := range keys {
		q := g.queues[key]
		if q == nil {
			q = &queue{room: semaphore.NewWeighted(g.width)}
			g.queues[key] = q
		}
		q.users++
		queues[i] = q
	}
	return queues
}

func (g *Gate) quit(keys []any) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for _, key := range keys {
		q := g.queues[key]
		q.users--
		if q.users == 0 {
			delete(g.queues, key)
		}
	}
}
