package httpapi

import (
	"context"
	"time"
)

const (
	maxConcurrentReads = 4
	readQueueTimeout   = 5 * time.Second
)

// limiter bounds the concurrency of expensive reads, so that they cannot crowd out acquires. The channel has one
// element for each running read. A read frees its slot before its response is written, so a slow client cannot hold
// one.
type limiter chan struct{}

func newLimiter(slots int) limiter { return make(limiter, slots) }

// acquire waits for a free slot. If it returns nil, the caller must call release.
func (l limiter) acquire(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readQueueTimeout)
	defer cancel()
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errTooManyReads
	}
}

func (l limiter) release() { <-l }

// wrap returns an operation that runs op in a slot.
func (l limiter) wrap(op operation) operation {
	return func(r *request) response {
		if err := l.acquire(r.Context()); err != nil {
			return errorResponse(err)
		}
		defer l.release()
		return op(r)
	}
}
