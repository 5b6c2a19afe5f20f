package conn

import (
	"testing"
	"time"
)

func TestWaitTimeoutsLeaveMargins(t *testing.T) {
	const (
		redisTimer  = 100 * time.Millisecond // an idle Redis ends a WAIT up to this much too late
		defaultHold = 5 * time.Second
	)
	for _, timeout := range []time.Duration{DefaultTimeout, time.Second, 10 * time.Second} {
		opts := Options{Timeout: timeout}
		check := opts.checkWait()
		call := opts.callWait()

		if call <= check+redisTimer {
			t.Errorf("timeout %v: a replica can pass a check of %v, and be too late for a call of %v", timeout, check, call)
		}
		if call+redisTimer > timeout {
			t.Errorf("timeout %v: a WAIT of %v breaks the connection", timeout, call)
		}
		if stall := replicaGrace + check + call + 2*(redisTimer+retryDelay); stall >= defaultHold {
			t.Errorf("timeout %v: a failed replica can stall calls for %v, want less than %v", timeout, stall, defaultHold)
		}
	}
}
