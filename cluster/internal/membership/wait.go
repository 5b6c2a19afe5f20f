package membership

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

// sleepJittered waits for d ± 50%, so that nodes do not act in lockstep. It returns false if ctx ends first.
func sleepJittered(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d/2 + rand.N(d)):
	}
	return ctx.Err() == nil
}

// resultOf returns a channel that delivers the result of f and is then closed. Raft futures cannot be
// canceled, so the goroutine lives until Raft completes f. It touches no other state.
func resultOf(f raft.Future) <-chan error {
	result := make(chan error, 1)
	go func() {
		result <- f.Error()
		close(result)
	}()
	return result
}
