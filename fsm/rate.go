package fsm

import "github.com/semserver/semserver/semaphore"

// mayStart reports whether the pause and the rate allow a grant now. In this file, a start is a grant that counts
// toward the rate, and the window is the last period of the rate.
func (sc *scheduler) mayStart(permits int64) bool {
	if sc.pausedUntil != 0 {
		return false
	}
	return sc.rate == 0 || sc.permitsInWindow+permits <= sc.rate
}

// nextStart returns when mayStart becomes true, or 0 if it already is. That is when the pause is over and enough
// permits have left the window.
//
// To bound its work, nextStart looks only at the oldest maxExcess permits in the window. If more than that must leave,
// the result is too early.
func (sc *scheduler) nextStart(permits, maxExcess int64) Time {
	when := sc.pausedUntil
	excess := min(sc.permitsInWindow+permits-sc.rate, maxExcess)
	if excess <= 0 {
		return when
	}

	// The oldest starts leave the window first. Without a rate, sc.starts is empty and only the pause counts.
	sc.starts.Scan(func(_ int64, st start) bool {
		when = max(when, st.at.add(sc.period))
		excess -= st.permits
		return excess > 0
	})
	return when
}

// maxRetryExcess bounds the work to compute one Reply.RetryAfter, because thousands of waits can end in one entry. A
// request that exceeds the rate by more permits than this gets a RetryAfter that is too short.
const maxRetryExcess = 100

// noPermit returns the reply to a request that ends without a grant.
func (s *State) noPermit(sem *semState, permits int64) semaphore.Reply {
	sc := sem.rec.scheduler
	if sc == nil {
		return semaphore.Reply{}
	}
	return semaphore.Reply{RetryAfter: s.until(sc.nextStart(permits, maxRetryExcess))}
}

// addStart adds the latest grant to the window.
func (s *State) addStart(sem *semState, st start) {
	sc := s.mutableScheduler(sem)
	sc.starts.Load(st.token, st)
	sc.permitsInWindow += st.permits
	s.countMemory(sem, startBytes)
}

// removeStart takes a grant out of the window, if it is there.
func (s *State) removeStart(sem *semState, token int64) {
	sc := s.mutableScheduler(sem)
	st, found := sc.starts.Delete(token)
	if found {
		sc.permitsInWindow -= st.permits
		s.countMemory(sem, -startBytes)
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

// expireScheduler ends the pause if it is over at t, and removes the starts that have left the window by t.
func (s *State) expireScheduler(sem *semState, t Time) {
	sc := s.mutableScheduler(sem)
	if sc.pausedUntil <= t {
		sc.pausedUntil = 0
	}

	before := sc.starts.Len()
	for {
		_, oldest, found := sc.starts.Min()
		if !found || oldest.at.add(sc.period) > t {
			break
		}
		s.removeStart(sem, oldest.token)
	}
	s.steps -= (before - sc.starts.Len()) / itemsPerStep
}

// pause starts, extends or ends a pause, and answers the milliseconds that remain.
func (s *State) pause(req *semaphore.Pause) semaphore.Reply {
	if req.Duration < 0 || req.Duration > semaphore.MaxDuration {
		return reject(semaphore.OutOfRange("the pause"))
	}
	sem := s.expireAndGet(req.Key)
	if sem == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	if err := s.checkMemory(growthForScheduler(sem)); err != nil {
		return reject(err)
	}
	s.mutable(sem).unusedSince = s.now // restart IDLE, or ending a pause early could remove the semaphore at once

	sc := s.mutableScheduler(sem)
	if req.Duration == 0 {
		sc.pausedUntil = 0
		s.grantWaiters(sem)
		return semaphore.Reply{Value: semaphore.Number(0)}
	}
	sc.pausedUntil = max(sc.pausedUntil, s.now.add(micros(req.Duration)))
	s.schedule(sem)
	return semaphore.Reply{Value: remainingMillis(sc.pausedUntil, s.now)}
}
