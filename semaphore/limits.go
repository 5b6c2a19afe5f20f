package semaphore

import (
	"errors"
	"fmt"
	"time"
)

// Fixed limits of the protocol.
const (
	// MaxName is the longest key, holder ID, owner, group or label, in bytes.
	MaxName = 1024
	// MaxCapacity is the largest capacity and the largest number of permits in one request. It keeps
	// every count exact for clients that read numbers as doubles.
	MaxCapacity = 1<<53 - 1
	// MaxRanges is the largest number of ranges of slots in one grant. It bounds the time, the memory and the reply of
	// a grant. If the free slots are scattered more widely, a request for more permits than this has to wait.
	MaxRanges = 1000
	// MaxMinToken is the largest MINTOKEN. Fencing tokens must stay below 2^53 to be exact as doubles, so this leaves half of
	// their range for the grants that follow.
	MaxMinToken = 1 << 52
	// TokenTolerance is how far fencing tokens can be ahead of the clock before that is worth a warning. Tokens follow the clock
	// in microseconds, so a MINTOKEN near it changes next to nothing.
	TokenTolerance = time.Hour
	// MaxDuration is the longest lease, wait or setting.
	MaxDuration = 100 * 365 * 24 * time.Hour
	// MaxPriority is the largest PRIORITY. See Acquire.Priority.
	MaxPriority = 24 * time.Hour
	// MaxWeight is the largest weight of a group.
	MaxWeight = 100
	// MaxAmount is the largest amount and the largest burst of a rate or budget.
	MaxAmount = 1_000_000_000_000
	// MaxPeriod is the longest period of a rate or budget.
	MaxPeriod = 31 * 24 * time.Hour
	// MaxTemplates is the number of templates that a server can have.
	MaxTemplates = 1000
	// MaxCount is the largest page size of a listing. A larger COUNT is capped.
	MaxCount = 1000
	// MaxBatch is the maximum number of requests in one call of Backend.Do.
	MaxBatch = 256
	// DefaultCount is the page size of a listing without COUNT.
	DefaultCount = 100
	// HangUpGrace is how long a client that disconnects keeps its queue position. See Waiting.HangUp.
	HangUpGrace = 5 * time.Second
	// CrowdedIdle replaces a longer Limits.DefaultIdle for new semaphores while a cluster has very many. An application that
	// locks a new name for each order would otherwise fill the state with unused semaphores.
	CrowdedIdle = 2 * time.Minute
)

// maxLimit keeps the counts in Limits within 32 bits.
const maxLimit = 1 << 30

// minMaxMemory is the smallest quota. It catches a forgotten unit, as in --max-memory 512.
const minMaxMemory = 64 << 10

// Limits are the configured defaults and limits of a server. They travel with its requests, so that the
// replicated state does not depend on any node's configuration.
type Limits struct {
	DefaultLease  time.Duration // used if neither the request nor the semaphore has a lease
	DefaultIdle   time.Duration // IDLE of a semaphore that an Acquire creates
	MaxWaiters    int           // per semaphore
	MaxWaitersAll int           // across all semaphores
	MaxSemaphores int           // in total
	MaxMemory     int64         // bytes of state that one server keeps; 0 for no limit
}

// DefaultLimits returns the limits of a server that is started without flags.
func DefaultLimits() Limits {
	return Limits{
		DefaultLease:  30 * time.Second,
		DefaultIdle:   24 * time.Hour,
		MaxWaiters:    100_000,
		MaxWaitersAll: 1_000_000,
		MaxSemaphores: 1_000_000,
		MaxMemory:     1 << 30,
	}
}

// Validate returns an error for the first invalid limit. The error names the limit by its flag.
func (l Limits) Validate() error {
	switch {
	case l.DefaultLease < time.Millisecond || l.DefaultLease > MaxDuration:
		return errors.New("--default-lease must be between 1ms and 100 years")
	case l.DefaultIdle < time.Millisecond || l.DefaultIdle > MaxDuration:
		return errors.New("--default-idle must be between 1ms and 100 years")
	case l.MaxWaitersAll < 0 || l.MaxWaitersAll > maxLimit:
		return fmt.Errorf("--max-waiters-all must be between 0 and %d", maxLimit)
	case l.MaxWaiters < 0 || l.MaxWaiters > l.MaxWaitersAll:
		return fmt.Errorf("--max-waiters must be between 0 and --max-waiters-all (%d), not %d", l.MaxWaitersAll, l.MaxWaiters)
	case l.MaxSemaphores < 1 || l.MaxSemaphores > maxLimit:
		return fmt.Errorf("--max-semaphores must be between 1 and %d", maxLimit)
	case l.MaxMemory != 0 && l.MaxMemory < minMaxMemory:
		return fmt.Errorf("--max-memory must be 0 or at least 64KiB, not %d bytes", l.MaxMemory)
	}
	return nil
}

// LeaseMargin returns how much earlier a permit ends on the client than its lease does on the server:
// 1% for clock drift, plus 50 ms for the work to react.
func LeaseMargin(lease time.Duration) time.Duration { return lease/100 + 50*time.Millisecond }
