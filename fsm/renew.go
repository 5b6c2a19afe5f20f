package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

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
