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
// have waiters or groups, the caller must call startReview and grantWaiters.
func (s *State) setSettings(sem *semState, settings semaphore.Settings) {
	s.mutable(sem).settings = unique.Make(settings)

	p := policyOf(settings)
	if p == sem.rec.policy() {
		return
	}
	sc := s.mutableScheduler(sem)
	before := sc.throttle
	sc.setDefaults(p.defaults)
	sc.throttle.configure(s.now, p.rate, p.budget)

	// Virtual time is measured in refill time. After a change from one grant a day to 1,000 a second, a group that is
	// one grant ahead would wait for a day. Small changes keep the order, because a controller may make them often.
	r := &sc.ranking
	fasterRate := r.rateScarce && muchFaster(before.rate, sc.throttle.rate)
	fasterBudget := r.budgetScarce && muchFaster(before.budget, sc.throttle.budget)
	if fasterRate || fasterBudget {
		r.restart()
	}
}

// muchFaster reports whether a bucket that was on has been switched off, or now refills more than twice as fast.
func muchFaster(before, after bucket) bool {
	return !after.on() || after.refillTime(before.limit.Amount) < before.refillPeriod()/2
}

// policy is the part of the settings that needs a scheduler. Zero values mean off.
type policy struct {
	rate     semaphore.OptionalRate
	budget   semaphore.OptionalRate
	defaults groupDefaults
}

// groupDefaults are GROUPLIMIT, GROUPRATE and GROUPBUDGET. Each applies to the groups that do not override it.
type groupDefaults struct {
	limit  int64
	rate   semaphore.OptionalRate
	budget semaphore.OptionalRate
}

func policyOf(settings semaphore.Settings) policy {
	return policy{
		rate:     settings.Rate,
		budget:   settings.Budget,
		defaults: groupDefaults{limit: settings.GroupLimit.Value, rate: settings.GroupRate, budget: settings.GroupBudget},
	}
}

// policy returns the settings that the scheduler enforces.
func (r *record) policy() policy {
	sc := r.scheduler
	if sc == nil {
		return policy{}
	}
	return policy{rate: sc.throttle.rate.limit, budget: sc.throttle.budget.limit, defaults: sc.defaults}
}
