package fsm

import (
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// The lengths of leases are in microseconds.
const (
	persist         = int64(never) // the lease never expires
	minDefaultLease = microsPerMilli
)

var errNegativeLease = semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")

// renew restarts a lease.
func (s *State) renew(req *semaphore.Renew) semaphore.Reply {
	sem, g := s.findGrant(req.Key, req.Holder, 0)
	if sem == nil {
		return notRenewed(semaphore.LeaseDeleted)
	}
	if err := sem.rec.checkLease(req.Lease); err != nil {
		return reject(err)
	}
	if g == nil || !glob.AllowsGroup(req.OnlyGroups, g.group()) {
		return notRenewed(semaphore.LeaseNotHeld)
	}
	if req.Token != 0 && req.Token != g.token {
		return notRenewed(semaphore.LeaseReplaced)
	}
	if sem.rec.isPastMaxHold(g, s.now) {
		s.refuseRenewal(sem, g)
		return notRenewed(semaphore.LeaseMaxHold)
	}

	length := g.length
	if req.Lease != 0 {
		length = leaseMicros(req.Lease)
	}
	end := sem.rec.leaseEnd(g.granted, s.now, length)

	// If MAXLEASE or MAXHOLD was lowered, the new lease can end before the previous one. A holder that misses this reply
	// goes on relying on that one, so it stays in force, unless the holder has asked for a shorter one.
	promised := s.promisedEnd(sem, g)
	if req.Lease != 0 {
		promised = min(promised, s.now.add(length))
	}
	if s.version < versionKeepsLeases {
		promised = min(promised, sem.rec.holdEnd(g.granted))
	}
	expiry := max(end, promised)

	s.updateGrant(sem, g, func(g *grant) {
		markDelivered(g)
		g.length = length
		g.end = expiry
	})
	s.schedule(sem)
	s.mutable(sem).counters.renewals++
	s.stats.Renewed++

	if !s.wantReplies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: remainingMillis(end, s.now), LeaseReason: sem.rec.leaseReason(g.granted, end, length)}
}

// promisedEnd returns until when a grant stays held, even if the settings no longer allow that.
//
// PERSIST is not kept, or MAXLEASE and MAXHOLD would never apply. Its holder gets one default lease to stop its work.
func (s *State) promisedEnd(sem *semState, g *grant) Time {
	if g.end != never {
		return g.end
	}
	length := sem.rec.leaseLength(0, micros(s.limits.DefaultLease))
	return s.now.add(sem.rec.capLease(length))
}

// refuseRenewal handles the Renew of a grant that is past MAXHOLD. The holder's work is still running, so the grant
// stays until the holder releases it, or its lease ends.
func (s *State) refuseRenewal(sem *semState, g *grant) {
	if s.version < versionKeepsLeases {
		s.expireNow(sem, g)
		return
	}

	end := s.promisedEnd(sem, g)
	s.updateGrant(sem, g, func(g *grant) {
		markDelivered(g)
		g.end = end
	})
	s.schedule(sem)
}

// notRenewed returns the reply to a Renew whose holder must stop its work.
func notRenewed(reason semaphore.LeaseReason) semaphore.Reply {
	return semaphore.Reply{Value: semaphore.Number(0), LeaseReason: reason}
}

// isPastMaxHold reports whether a grant is too old for another lease. For a live grant, that happens only after MAXHOLD
// was lowered.
func (r *record) isPastMaxHold(g *grant, now Time) bool { return r.holdEnd(g.granted) <= now }

// expireNow ends a lease early, and passes its permits on.
func (s *State) expireNow(sem *semState, g *grant) {
	s.updateGrant(sem, g, func(g *grant) { g.end = s.now })
	s.endGrant(sem, sem.grants.find(g.holder())) // updateGrant may have replaced g
	s.grantWaiters(sem)
}

// leaseMicros converts a requested lease to microseconds or persist. 0 stays 0, and means that the request named no
// lease.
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
func (s *State) leaseFor(sem *semState, req *semaphore.Acquire) int64 {
	return sem.rec.leaseLength(leaseMicros(req.Lease), micros(s.limits.DefaultLease))
}

// leaseLength returns the requested lease, or else the semaphore's, or else the default.
func (r *record) leaseLength(requested, defaultLease int64) int64 {
	if requested > 0 {
		return requested
	}
	if own := micros(r.settings.Value().Lease.Value); own > 0 {
		return own
	}
	return max(defaultLease, minDefaultLease)
}

func (r *record) capLease(length int64) int64 {
	if maxLease := micros(r.settings.Value().MaxLease.Value); maxLease > 0 {
		return min(length, maxLease)
	}
	return length
}

// holdEnd returns when a grant reaches MAXHOLD, or never.
func (r *record) holdEnd(granted Time) Time {
	if maxHold := micros(r.settings.Value().MaxHold.Value); maxHold > 0 {
		return granted.add(maxHold)
	}
	return never
}

// leaseEnd returns the end of a lease that starts now, within MAXLEASE and MAXHOLD.
func (r *record) leaseEnd(granted, now Time, length int64) Time {
	return min(now.add(r.capLease(length)), r.holdEnd(granted))
}

// leaseReason returns the setting that keeps a lease of this length from lasting beyond end, if one does.
func (r *record) leaseReason(granted, end Time, length int64) semaphore.LeaseReason {
	if end != never && end == r.holdEnd(granted) {
		return semaphore.LeaseMaxHold
	}
	if r.capLease(length) < length {
		return semaphore.LeaseMaxLease
	}
	return semaphore.LeaseNone
}

// remaining returns the time until a lease ends, or semaphore.Persist.
func remaining(end, now Time) time.Duration {
	if end == never {
		return semaphore.Persist
	}
	return duration(max(0, end.sub(now))) // a listing can show a lease whose expiry is in the backlog
}

// remainingMillis returns the rest of a lease in milliseconds, or -1 if it never expires. It never returns 0,
// which would mean "not held".
func remainingMillis(end, now Time) semaphore.Number {
	if end == never {
		return -1
	}
	return semaphore.Number(max(1, end.sub(now)/microsPerMilli))
}
