package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// persist is the length of a lease that never expires.
const persist = int64(never)

// minLease is the lower bound for a node's default lease.
const minLease = int64(time.Millisecond / time.Microsecond)

// leaseMicros converts a requested lease. 0 still means unspecified.
func leaseMicros(lease time.Duration) int64 {
	if lease == semaphore.Persist {
		return persist
	}
	return micros(lease)
}

// checkLease rejects an explicit lease that the semaphore's settings do not allow.
func (r *record) checkLease(lease time.Duration) *semaphore.Error {
	limit := micros(r.settings.Value().MaxLease.Value)
	switch {
	case lease < 0 && lease != semaphore.Persist:
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")
	case lease == semaphore.Persist && limit > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not allowed on this semaphore: its MAXLEASE is %s ms", millis(limit))
	case lease == semaphore.Persist && micros(r.settings.Value().MaxHold.Value) > 0:
		return semaphore.Errorf(semaphore.CodeInvalid, "PERSIST is not allowed on this semaphore: its MAXHOLD is %s ms", millis(micros(r.settings.Value().MaxHold.Value)))
	case limit > 0 && micros(lease) > limit:
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s exceeds this semaphore's MAXLEASE of %s ms", millis(micros(lease)), millis(limit))
	}
	return nil
}

// leaseLength returns the requested lease, or else the semaphore's, or else the default, capped at MAXLEASE.
func (r *record) leaseLength(requested, defaultLease int64) int64 {
	switch {
	case requested > 0:
		return r.capLease(requested)
	case micros(r.settings.Value().Lease.Value) > 0:
		return r.capLease(micros(r.settings.Value().Lease.Value))
	}
	return r.capLease(max(defaultLease, minLease))
}

func (r *record) capLease(length int64) int64 {
	if limit := micros(r.settings.Value().MaxLease.Value); limit > 0 {
		return min(length, limit)
	}
	return length
}

// leaseEnd returns the end of a lease that starts now. MAXHOLD counts from the time of the grant.
func (r *record) leaseEnd(granted, now Time, length int64) Time {
	end := now.add(length)
	if limit := micros(r.settings.Value().MaxHold.Value); limit > 0 {
		return min(end, granted.add(limit))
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

// renew restarts a lease. If MAXHOLD was lowered and has already passed, the lease expires now, because the
// reply 0 must mean that the holder has no permits.
func (s *State) renew(q *semaphore.Renew) semaphore.Reply {
	m, g := s.held(q.Key, q.Holder, q.Token)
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
	length = m.rec.capLease(length)
	end := m.rec.leaseEnd(g.granted, s.now, length)
	if end <= s.now {
		s.updateGrant(m, g, func(g *grant) { g.end = s.now })
		s.expireNext(m)
		return no()
	}
	s.updateGrant(m, g, func(g *grant) {
		markDelivered(g)
		g.length, g.end = length, end
	})
	s.mutable(m).counters.renewals++
	s.stats.Renewed++
	s.schedule(m)
	if !s.wantReplies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: remainingMillis(end, s.now)}
}

// remainingMillis returns the rest of a lease in milliseconds, or -1 if it never expires. It never returns 0,
// which would mean "not held".
func remainingMillis(end, now Time) semaphore.Number {
	if end == never {
		return -1
	}
	return max(1, semaphore.Number(end.sub(now)/int64(time.Millisecond/time.Microsecond)))
}
