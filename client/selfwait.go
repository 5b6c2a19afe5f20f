package client

import (
	"context"
	"fmt"
	"runtime"
)

// maxDepth is how many permits of its size must exhaust the semaphore for a permit to be tracked. Others are spared the
// cost of looking at the stack.
const maxDepth = 4

// enclosingKey is the key under which the context of a tracked permit has its *permitState.
type enclosingKey struct{}

// isTracked reports whether warnIfSelfWait counts a grant.
func isTracked(r *request, g grant) bool {
	isPlaceholder := g.token == 0
	limit := limitOf(r, g)
	return !isPlaceholder && limit > 0 && limit <= r.permits*maxDepth
}

// callerPC returns the place that has called Acquire or Do. depth is the number of functions between acquire and callerPC.
func callerPC(depth int) uintptr {
	var pc [1]uintptr
	runtime.Callers(4+depth, pc[:]) // also skips Callers, callerPC, acquire and the exported method
	return pc[0]
}

func placeOf(pc uintptr) string {
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	return fmt.Sprintf("%s:%d", frame.File, frame.Line)
}

// warnIfSelfWait warns, once for each place, if the permits behind ctx leave no room for a request that may wait.
func (c *Client) warnIfSelfWait(ctx context.Context, r *request) {
	if r.timeout == 0 || r.customHolder {
		return // it does not wait, or may get the same grant again
	}

	needed := r.permits
	for {
		held, ok := ctx.Value(enclosingKey{}).(*permitState)
		if !ok {
			return
		}
		ctx = held.parent
		if held.client != c || held.request.name != r.name || held.hasEnded() || held.lostErr() != nil {
			continue
		}

		needed += held.request.permits
		if needed > limitOf(held.request, held.grant) {
			caller := callerPC(1)
			if _, warned := c.warned.LoadOrStore(caller, true); !warned {
				c.logger.Warn("semserver: a task waits for permits that it holds itself",
					"semaphore", r.name, "waits_at", placeOf(caller), "acquired_at", placeOf(held.request.caller))
			}
			return
		}
	}
}

// limitOf returns the most permits that can be in use while a grant is held. It is not positive if that is unknown.
func limitOf(r *request, g grant) int64 {
	if g.operator > 0 || r.capacity == nil {
		return g.operator
	}
	return *r.capacity
}
