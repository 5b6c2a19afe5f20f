package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// The lengths of leases are in microseconds.
const (
	persist         = int64(never) // the lease never expires
	minDefaultLease = microsPerMilli
)

var errNegativeLease = semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")

// renew restarts a lease.
func (s *State) renew(q *semaphore.Renew) semaphore.Reply {
	m, g := s.findGrant(q.Key, q.Holder, q.Token)
	if m == nil {
		return no()
	}
	if err := m.rec.checkLease(q.Lease); err != nil {
		return reject(err)
	}
	if g == nil {
		return no()
	}

	length := g.length
	if q.Lease != 0 {
		length = leaseMicros(q.Lease)
	}
	length = m.rec.capLease(length) // MAXLEASE may have been lowered since the grant
	end := m.rec.leaseEnd(g.granted, s.now, length)

	if end <= s.now {
		// MAXHOLD was lowered and has already passed. The reply 0 must mean that the holder has no permits, so the
		// lease expires now. It is the next deadline, because findGrant has processed all others that are due.
		s.updateGrant(m, g, func(g *grant) { g.end = s.now })
		s.expireNext(m)
		return no()
	}

	s.updateGrant(m, g, func(g *grant) {
		markDelivered(g)
		g.length = length
		g.end = end
	})
	s.schedule(m)
	s.mutable(m).counters.renewals++
	s.stats.Renewed++

	if !s.wantReplies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: remainingMillis(end, s.now)}
}

// leaseMicros converts a requested lease. 0 still means unspecified.
func leaseMicros(lease time.Duration) int64 {
	if lease == semaphore.Persist {
		return persist
	}
	return micros(lease)
}

// checkLease rejects an explicit lease that the semaphore's settings do not allow.
func (r *record) checkLease(lease time.Duration) *semaphore.Error {
	settings := r.settings.Value()
	maxLease := micros(settings.MaxLease.Value)
	maxHold := micros(settings.MaxHold.Value)
	switch {
	case lease < 0 && lease != semaphore.Persist:
		return errNegativeLease
	case lease == semaphore.Persist && maxLease > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not allowed on this semaphore: its MAXLEASE is %s ms", millis(maxLease))
	case lease == semaphore.Persist && maxHold > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not allowed on this semaphore: its MAXHOLD is %s ms", millis(maxHold))
	case maxLease > 0 && micros(lease) > maxLease:
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s exceeds this semaphore's MAXLEASE of %s ms", millis(micros(lease)), millis(maxLease))
	}
	return nil
}

// leaseFor returns the length of the lease for a request that is granted now.
func (s *State) leaseFor(m *sem, a *semaphore.Acquire) int64 {
	return m.rec.leaseLength(leaseMicros(a.Lease), micros(s.limits.DefaultLease))
}

// leaseLength returns the requested lease, or else the semaphore's, or else the default, capped at MAXLEASE.
func (r *record) leaseLength(requested, defaultLease int64) int64 {
	if requested > 0 {
		return r.capLease(requested)
	}
	if own := micros(r.settings.Value().Lease.Value); own > 0 {
		return r.capLease(own)
	}
	return r.capLease(max(defaultLease, minDefaultLease))
}

func (r *record) capLease(length int64) int64 {
	if maxLease := micros(r.settings.Value().MaxLease.Value); maxLease > 0 {
		return min(length, maxLease)
	}
	return length
}

// leaseEnd returns the end of a lease that starts now. MAXHOLD counts from the time of the grant.
func (r *record) leaseEnd(granted, now Time, length int64) Time {
	end := now.add(length)
	if maxHold := micros(r.settings.Value().MaxHold.Value); maxHold > 0 {
		return min(end, granted.add(maxHold))
	}
	return end
}

// remaining returns the time until a lease ends, or semaphore.Persist.
func remaining(end, now Time) time.Duration {
	if end == never {
		return semaphore.Persist
	}
	return duration(end.sub(now))
}

// remainingMillis returns the rest of a lease in milliseconds, or -1 if it never expires. It never returns 0,
// which would mean "not held".
func remainingMillis(end, now Time) semaphore.Number {
	if end == never {
		return -1
	}
	return semaphore.Number(max(1, end.sub(now)/microsPerMilli))
}
