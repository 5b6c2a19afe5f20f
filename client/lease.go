package client

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/semaphore"
)

const (
	// MinLease is the shortest lease that leaves time for a renewal after subtracting the safety margin.
	MinLease = 200 * time.Millisecond
	// Forever is the duration of a lease or wait that has no limit.
	Forever time.Duration = 1<<63 - 1
)

// LeaseReason says why a lease is shorter than requested, or why it has ended. A newer server may report others than
// those below.
type LeaseReason string

// The reasons of a lease.
const (
	LeaseNone     LeaseReason = "none"      // the lease has its full length
	LeaseMaxLease LeaseReason = "max_lease" // Settings.MaxLease has shortened it
	LeaseMaxHold  LeaseReason = "max_hold"  // it ends, or has ended, at Settings.MaxHold
	LeaseReplaced LeaseReason = "replaced"  // the holder has a grant with another token
	LeaseDeleted  LeaseReason = "deleted"   // the semaphore does not exist
	LeaseNotHeld  LeaseReason = "not_held"  // the grant was released, or has expired
)

// lease is the client's conservative view of a lease. Points in time are values of Client.now.
// tests/spin/leases.pml checks that it ends before the lease on the server does.
type lease struct {
	start  time.Duration // read before the request was sent, so never later than the start on the server
	length time.Duration // as granted, or Forever; 0 if a renewal was refused
	reason LeaseReason
}

// notHeldError returns the reason for the loss of a permit whose renewal got a lease of 0.
func notHeldError(reason LeaseReason) error {
	if reason == LeaseMaxHold {
		return fmt.Errorf("%w: %w", ErrNotHeld, ErrMaxHold)
	}
	return fmt.Errorf("%w (%s)", ErrNotHeld, reason)
}

// deadline returns when the permit ends on the client.
func (l lease) deadline() time.Duration { return l.after(l.length - semaphore.LeaseMargin(l.length)) }

// renewAt returns when the next renewal is due.
func (l lease) renewAt() time.Duration { return l.after(l.length / 3) }

// fresh reports whether enough of the lease is left to start work without renewing it first.
func (l lease) fresh(now time.Duration) bool { return now < l.after(l.length/10) }

// after returns the time d after the start of the lease, or Forever if the lease never expires.
func (l lease) after(d time.Duration) time.Duration {
	if l.length == Forever {
		return Forever
	}
	return l.start + d
}

// attemptTimeout is how long one renewal waits for a connection before it reports an error.
func (l lease) attemptTimeout() time.Duration {
	return min(max(l.length/6, 50*time.Millisecond), time.Second)
}

// retryDelay is the pause after a failed renewal.
func (l lease) retryDelay() time.Duration {
	return min(max(l.length/50, 20*time.Millisecond), time.Second)
}

// pollInterval is the longest sleep between clock readings. Timers stop while the machine is
// suspended, so one long timer could fire after the lease has expired.
func (l lease) pollInterval() time.Duration { return semaphore.LeaseMargin(l.length) / 2 }
