package fsm

import (
	"fmt"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// settings are a semaphore's durations in microseconds; 0 where one is not in force.
type settings struct {
	lease, maxLease, maxHold, quarantine, idle int64
}

// persist, as the length of a lease, is for ever.
const persist = int64(never)

// minLease is the shortest lease.
const minLease = int64(time.Millisecond / time.Microsecond)

// leaseMicros converts a lease as asked for: 0 stays "not named".
func leaseMicros(lease time.Duration) int64 {
	if lease == semaphore.Persist {
		return persist
	}
	return micros(lease)
}

// checkLease refuses a lease that was asked for by name and is longer than this semaphore allows.
func (r *record) checkLease(lease time.Duration) *semaphore.Error {
	limit := r.settings.maxLease
	switch {
	case lease < 0 && lease != semaphore.Persist:
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")
	case lease == semaphore.Persist && limit > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not possible on this semaphore: its MAXLEASE is %s ms", millis(limit))
	case lease == semaphore.Persist && r.settings.maxHold > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not possible on this semaphore: its MAXHOLD is %s ms", millis(r.settings.maxHold))
	case limit > 0 && micros(lease) > limit:
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s is above this semaphore's MAXLEASE of %s ms", millis(micros(lease)), millis(limit))
	}
	return nil
}

// leaseLength is the length of a lease: as asked for, else the semaphore's own, else the fallback. MAXLEASE
// cuts it.
func (r *record) leaseLength(requested, defaultLease int64) int64 {
	switch {
	case requested > 0:
		return r.capLease(requested)
	case r.settings.lease > 0:
		return r.capLease(r.settings.lease)
	}
	return r.capLease(max(defaultLease, minLease))
}

func (r *record) capLease(length int64) int64 {
	if limit := r.settings.maxLease; limit > 0 {
		return min(length, limit)
	}
	return length
}

// leaseEnd is when a lease ends that is set now. MAXHOLD counts from the grant.
func (r *record) leaseEnd(granted, now Time, length int64) Time {
	end := now.add(length)
	if limit := r.settings.maxHold; limit > 0 {
		return min(end, granted.add(limit))
	}
	return end
}

// merge returns the settings with those given in their place, or why they contradict each other.
func (t settings) merge(given semaphore.Settings) (settings, *semaphore.Error) {
	for _, one := range []struct {
		name    string
		setting semaphore.OptionalDuration
		stored  *int64
	}{
		{"LEASE", given.Lease, &t.lease},
		{"MAXLEASE", given.MaxLease, &t.maxLease},
		{"MAXHOLD", given.MaxHold, &t.maxHold},
		{"QUARANTINE", given.Quarantine, &t.quarantine},
		{"IDLE", given.Idle, &t.idle},
	} {
		if !one.setting.Set {
			continue
		}
		if one.setting.Value < 0 || one.setting.Value > semaphore.MaxDuration {
			return t, semaphore.Errorf(semaphore.CodeInvalid, "%s is out of range", one.name)
		}
		*one.stored = micros(one.setting.Value)
	}
	if t.maxLease > 0 && t.lease > t.maxLease {
		return t, semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s would be above MAXLEASE %s", millis(t.lease), millis(t.maxLease))
	}
	return t, nil
}

// public returns the settings in the terms of package semaphore.
func (t settings) public() semaphore.Settings {
	one := func(us int64) semaphore.OptionalDuration {
		if us == 0 {
			return semaphore.OptionalDuration{}
		}
		return semaphore.Some(duration(us))
	}
	return semaphore.Settings{
		Lease: one(t.lease), MaxLease: one(t.maxLease), MaxHold: one(t.maxHold),
		Quarantine: one(t.quarantine), Idle: one(t.idle),
	}
}

// millis writes microseconds as milliseconds, with a fraction only where there is one.
func millis(us int64) string {
	if us%1000 == 0 {
		return fmt.Sprint(us / 1000)
	}
	return strings.TrimRight(fmt.Sprintf("%d.%03d", us/1000, us%1000), "0")
}

func checkCapacity(capacity int64) *semaphore.Error {
	if capacity < 0 || capacity > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d, not %d", int64(semaphore.MaxCapacity), capacity)
	}
	return nil
}
