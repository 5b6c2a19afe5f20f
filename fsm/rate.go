package fsm

import "github.com/semserver/semserver/semaphore"

// mayStart reports whether the pause and the rate allow a grant now.
func (sc *scheduler) mayStart(permits int64) bool {
	if sc.pausedUntil != 0 {
		return false
	}
	return sc.rate == 0 || sc.permitsInWindow+permits <= sc.rate
}

// nextStart returns when mayStart becomes true, or 0 if it already is. To bound its work, it looks only at the oldest
// maxExcess permits in the rate's window. If more must leave the window first, the result is too early.
func (sc *scheduler) nextStart(permits, maxExcess int64) Time {
	when := sc.pausedUntil
	excess := min(sc.permitsInWindow+permits-sc.rate, maxExcess)
	if excess <= 0 {
		return when
	}

	// The oldest starts leave first. Without a rate, there are none.
	sc.starts.Scan(func(_ int64, st start) bool {
		when = max(when, st.at.add(sc.period))
		excess -= st.permits
		return excess > 0
	})
	return when
}

// maxRetryExcess bounds the work for one retry time, because a whole queue can time out in one step. A request
// that exceeds the rate by more permits is told a time that is too early.
const maxRetryExcess = 100

// noPermit returns the reply to a request that ends without a grant.
func (s *State) noPermit(m *sem, permits int64) semaphore.Reply {
	sc := m.rec.scheduler
	if sc == nil {
		return semaphore.Reply{}
	}
	return semaphore.Reply{RetryAfter: s.until(sc.nextStart(permits, maxRetryExcess))}
}

// addStart adds the latest grant to the window.
func (sc *scheduler) addStart(st start) {
	sc.starts.Load(st.token, st)
	sc.permitsInWindow += st.permits
}

// removeStart takes a grant out of the window, if it is there.
func (sc *scheduler) removeStart(token int64) {
	st, found := sc.starts.Delete(token)
	if found {
		sc.permitsInWindow -= st.permits
	}
}

// deadline returns when the pause ends or the oldest start leaves the window, or never.
func (sc *scheduler) deadline() Time {
	when := never
	if _, oldest, found := sc.starts.Min(); found {
		when = oldest.at.add(sc.period)
	}
	if sc.pausedUntil != 0 {
		when = min(when, sc.pausedUntil)
	}
	return when
}

// expire processes the deadlines up to and including t.
func (sc *scheduler) expire(t Time) {
	if sc.pausedUntil <= t {
		sc.pausedUntil = 0
	}
	for {
		_, oldest, found := sc.starts.Min()
		if !found || oldest.at.add(sc.period) > t {
			return
		}
		sc.removeStart(oldest.token)
	}
}

// pause starts, extends or ends a pause, and answers the milliseconds that remain.
func (s *State) pause(q *semaphore.Pause) semaphore.Reply {
	if q.Duration < 0 || q.Duration > semaphore.MaxDuration {
		return reject(semaphore.OutOfRange("the pause"))
	}
	m := s.expireAndGet(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	s.mutable(m).unusedSince = s.now // restart IDLE, so that resuming does not remove the semaphore

	sc := s.mutableScheduler(m)
	if q.Duration == 0 {
		sc.pausedUntil = 0
		s.grantWaiters(m)
		return semaphore.Reply{Value: semaphore.Number(0)}
	}
	sc.pausedUntil = max(sc.pausedUntil, s.now.add(micros(q.Duration)))
	s.schedule(m)
	return semaphore.Reply{Value: remainingMillis(sc.pausedUntil, s.now)}
}
