package client

import (
	"context"
	"fmt"
	"runtime"
)

// enclosingKey is the key under which the context of a permit has its *permitState.
type enclosingKey struct{}

// callerPC returns the place that has called Acquire or Do. Only acquire may call it.
func callerPC() uintptr {
	var pc [1]uintptr
	runtime.Callers(4, pc[:]) // skips Callers, callerPC, acquire and the exported method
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
		if limit := held.limit(); limit > 0 && needed > limit {
			if _, warned := c.warned.LoadOrStore(r.caller, true); !warned {
				c.logger.Warn("semserver: a task waits for permits that it holds itself",
					"semaphore", r.name, "waits_at", placeOf(r.caller), "acquired_at", placeOf(held.request.caller))
			}
			return
		}
	}
}

// limit returns the most permits that can be in use while this one is held. It is not positive if that is unknown.
func (s *permitState) limit() int64 {
	if s.grant.operator > 0 || s.request.capacity == nil || s.outage != nil {
		return s.grant.operator
	}
	return *s.request.capacity
}
