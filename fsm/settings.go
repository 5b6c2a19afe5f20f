package fsm

import (
	"unique"

	"github.com/semserver/semserver/semaphore"
)

func checkCapacity(capacity int64) *semaphore.Error {
	if capacity < 0 || capacity > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d, not %d", int64(semaphore.MaxCapacity), capacity)
	}
	return nil
}

// checkSettings returns an error unless a semaphore can have these settings.
func checkSettings(settings semaphore.Settings) *semaphore.Error {
	if err := settings.CheckRanges(); err != nil {
		return err
	}
	lease := micros(settings.Lease.Value)
	maxLease := micros(settings.MaxLease.Value)
	if maxLease > 0 && lease > maxLease {
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s would exceed MAXLEASE %s", millis(lease), millis(maxLease))
	}
	return nil
}

// setSettings replaces the settings of sem. They must have passed checkSettings. If the policy changes and sem can
// have waiters, the caller must call startReview and grantWaiters.
func (s *State) setSettings(sem *semState, settings semaphore.Settings) {
	s.mutable(sem).settings = unique.Make(settings)

	p := policyOf(settings)
	if p == sem.rec.policy() {
		return
	}
	sc := s.mutableScheduler(sem)
	sc.policy = p
	s.expireScheduler(sem, s.now) // with a shorter period, some grants no longer count toward the rate
}

// policy is a scheduler's copy of the settings that it enforces. 0 means off.
type policy struct {
	groupLimit int64
	rate       int64 // permits in any period
	period     int64 // microseconds
}

func policyOf(settings semaphore.Settings) policy {
	return policy{
		groupLimit: settings.GroupLimit.Value,
		rate:       settings.Rate.Amount,
		period:     micros(settings.Rate.Period),
	}
}

func (r *record) policy() policy {
	if r.scheduler == nil {
		return policy{}
	}
	return r.scheduler.policy
}
