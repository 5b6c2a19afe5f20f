package script

import "time"

// A Reading is a look at the permits of a semaphore, all at one instant.
type Reading struct {
	Missing    int64
	Free       int64
	Reconciled int64 // a counter that rises whenever permits are replenished
}

// ReadPermits returns the function whose reply has the fields of a Reading, and its keys.
func (c Caller) ReadPermits(name string) (function string, keys []string) {
	return c.Library.Name + "_read_permits", c.Layout.keys(name, c.ID)
}

// Probe holds the results of a few plain reads of a semaphore. They cost Redis a fraction of a function call.
type Probe struct {
	State State
	Free  int64 // the length of the List of permits
	Live  int64 // the number of holders whose score has not passed
}

// MaxSeconds is Record.MAX_SECONDS of record.lua. A raw holder's score below it is in seconds.
const MaxSeconds = 1e11

// HasRawHolders reports whether raw clients hold permits.
func (p Probe) HasRawHolders() bool { return p.State.Exists() && p.Live > p.State.dense(grantedOffset) }

// NeedsMaintenance reports whether something is due at the given time on Redis's clock, or the permits do not add
// up to the capacity.
func (p Probe) NeedsMaintenance(now time.Time) bool {
	if !p.State.Exists() || p.State.AwaitsRestore() {
		return true
	}
	capacity := p.State.dense(capacityOffset)
	sparse := p.State.sparse()

	// The server that started the sweep may have died.
	if sparse["sweep_from"] > 0 {
		return true
	}
	// Expired holders count as neither free nor live, so they show as a shortfall.
	if p.Free != max(0, capacity-p.Live) {
		return true
	}
	if p.Live > capacity && p.HasRawHolders() {
		return true
	}
	if dueAt := int64(sparse["queue_due_at"]); dueAt > 0 && now.UnixMilli() > dueAt {
		return true
	}
	idle := time.Duration(sparse["idle_ms"]) * time.Millisecond
	if idle == 0 {
		return false
	}

	unused := now.Sub(time.UnixMilli(p.State.dense(lastUsedAtOffset)))
	if p.Live == 0 {
		return unused > idle
	}
	// The semaphore has holders, but they may be raw clients, which do not update last_used_at. Make a call now and
	// then to update it, or the semaphore would look idle as soon as its last holder has left.
	return unused > max(idle/2, time.Hour)
}
