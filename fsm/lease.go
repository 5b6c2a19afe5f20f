package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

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

// remaining is what is left of a lease.
func remaining(end, now Time) time.Duration {
	if end == never {
		return semaphore.Persist
	}
	return duration(end.sub(now))
}
