package httpapi

import (
	"context"
	"time"
)

const (
	maxConcurrentReads = 4
	readQueueTimeout   = 5 * time.Second
)

// limiter bounds the concurrency of expensive reads, so that they cannot crowd out acquires. It does not cover
// writing the response, so a slow client holds no slot.
type limiter chan struct{}

func newLimiter() limiter { return make(limiter, maxConcurrentReads) }

// do calls read when a slot is free.
func (l limiter) do(ctx context.Context, read func()) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		read()
		return nil
	case <-ctx.Done():
	case <-time.After(readQueueTimeout):
	}
	return errTooManyReads
}

func (l limiter) wrap(op operation) operation {
	return func(r *request) (result any, err error) {
		err = l.do(r.Context(), func() { result = newResponse(op(r)) })
		return result, err
	}
}
