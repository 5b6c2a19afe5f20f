package httpapi

import (
	"context"
	"net/http"
	"sync"
	"time"
)

const (
	maxConcurrentReads = 4
	readQueueTimeout   = 5 * time.Second
)

// limiter bounds the concurrency of expensive reads, so that they cannot crowd out acquires. A read frees its slot before
// its response is written, so a slow client cannot hold one.
//
// A read passes three gates of the same width: that of its client, that of its user, and the common one.
// So however many reads a client or a user sends, only a few of them are ahead of anyone else's.
type limiter struct {
	slots int // of each gate

	mu    sync.Mutex
	gates map[any]*gate // by client, user name or everyone; only those that are in use
}

// everyone is the key of the common gate.
type everyone struct{}

type gate struct {
	inside chan struct{} // has one element for each read that has passed
	reads  int           // those that have passed or are waiting; guarded by limiter.mu
}

func newLimiter(slots int) *limiter { return &limiter{slots: slots, gates: map[any]*gate{}} }

// wrap returns an operation that runs op in a slot.
func (l *limiter) wrap(op operation) operation {
	return func(r *request) response {
		return l.run(r.Request, r.session.User().Name, func() response { return op(r) })
	}
}

// run waits for a slot, and calls read in it. user is empty without a login.
func (l *limiter) run(r *http.Request, user string, read func() response) response {
	ctx, cancel := context.WithTimeout(r.Context(), readQueueTimeout)
	defer cancel()

	conn := connOf(r)
	for _, key := range []any{client{user: user, address: conn.IP()}, user, everyone{}} {
		g := l.join(key)
		defer l.leave(key, g)

		select {
		case g.inside <- struct{}{}:
			defer func() { <-g.inside }()
		case <-ctx.Done():
			return errorResponse(errTooManyReads)
		}
	}

	// Charge the response before the next read can start, so that at most l.slots responses are outside the budget.
	resp := read()
	conn.account.Set(resp.size())
	return resp
}

// join returns the gate with the given key. The caller must call leave.
func (l *limiter) join(key any) *gate {
	l.mu.Lock()
	defer l.mu.Unlock()

	g := l.gates[key]
	if g == nil {
		g = &gate{inside: make(chan struct{}, l.slots)}
		l.gates[key] = g
	}
	g.reads++
	return g
}

func (l *limiter) leave(key any, g *gate) {
	l.mu.Lock()
	defer l.mu.Unlock()

	g.reads--
	if g.reads == 0 {
		delete(l.gates, key)
	}
}
