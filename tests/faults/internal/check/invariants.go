package check

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

const (
	never = time.Duration(math.MaxInt64)
	// rounding allows for the millisecond resolution of the protocol.
	rounding = 2 * time.Millisecond
	// replyMargin is how long after WAIT or --hold a reply may arrive.
	replyMargin = time.Second
	// electionDelay is how much a leader change may extend a lease, in addition to the time without a leader.
	electionDelay = time.Second
	// lostAfter is how long a stream may be silent before it ends, and how long a node may be a suspect.
	lostAfter = time.Second
)

// Config describes the cluster that produced a history.
type Config struct {
	Capacity map[string]int64 // by semaphore, at its creation
	Hold     time.Duration    // --hold
	Grace    time.Duration    // how long waiters of a lost node keep their position
	// Slack is how much a busy machine may delay a reply or an expiry.
	Slack time.Duration
}

// Violation describes a broken invariant.
type Violation struct {
	Invariant   string
	Key         string
	Description string
	From        time.Duration // start of the relevant part of the history
	To          time.Duration
}

// String formats v for a test failure.
func (v Violation) String() string {
	return fmt.Sprintf("%s: %s: %s", v.Invariant, v.Key, v.Description)
}

// Invariants returns all violations in l, grouped by semaphore.
func Invariants(l history.Log, cfg Config) []Violation {
	checks := []func(*checker) []Violation{
		checkCapacity, checkTokenOrder, checkDurability, checkReleases, checkLeaseDurations, checkExpiry, checkQueueOrder, checkReplies, checkCounters,
		checkSettings,
	}
	var found []Violation
	for _, key := range l.Keys() {
		c := newChecker(l, cfg, key)
		for _, check := range checks {
			found = append(found, check(c)...)
		}
	}
	return found
}

// violation returns a Violation that cites ops as evidence.
func (c *checker) violation(invariant string, description string, ops ...history.Op) Violation {
	v := Violation{Invariant: invariant, Key: c.key, From: never}
	var lines []string
	for _, o := range ops {
		v.From = min(v.From, o.Call)
		v.To = max(v.To, o.Return)
		lines = append(lines, "\n    "+o.String())
	}
	v.Description = description + strings.Join(lines, "")
	return v
}

// minElapsed returns the shortest real time that a server's clock can measure as d.
func minElapsed(d time.Duration) time.Duration {
	if d == never {
		return never
	}
	return d - d/100 - rounding
}

// maxElapsed returns the longest real time that a server's clock can measure as d.
func maxElapsed(d time.Duration) time.Duration { return d + d/100 + rounding }

// sum returns a + b, or never if either is never.
func sum(a, b time.Duration) time.Duration {
	if a == never || b == never {
		return never
	}
	return a + b
}
