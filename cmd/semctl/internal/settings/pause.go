package settings

import (
	"context"
	"time"
)

// Paused is a semaphore whose pause has begun or ended.
type Paused struct {
	Name      string
	Remaining time.Duration
}

// PauseAll calls pause for each of the names, and reports the results like [Plan.Apply]. It skips a semaphore that has been
// deleted.
func PauseAll(
	ctx context.Context, names []string, pause func(ctx context.Context, name string) (time.Duration, error), applied func(Paused) error,
) (unknown []string, err error) {
	apply := func(ctx context.Context, name string) outcome[Paused] {
		remaining, err := pause(ctx, name)
		if err != nil {
			return failedMatch[Paused](name, err)
		}
		return outcome[Paused]{change: &Paused{Name: name, Remaining: remaining}}
	}
	return applyInBatches(ctx, names, apply, applied)
}
