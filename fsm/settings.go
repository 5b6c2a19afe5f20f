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

// setSettings replaces the settings of m by ones that checkSettings accepts. The caller serves the queue.
func (s *State) setSettings(m *sem, settings semaphore.Settings) {
	s.mutable(m).settings = unique.Make(settings)

	p := policyOf(settings)
	if p == m.rec.policy() {
		return
	}
	sc := s.mutableScheduler(m)
	sc.policy = p
	sc.expire(s.now) // the period may be shorter

	// The limit decides which groups are eligible.
	for _, stored := range sc.groups.Values() {
		g := sc.byName[stored.name]
		sc.untrack(g)
		sc.track(g)
	}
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
		rate:       settings.Rate.Permits,
		period:     micros(settings.Rate.Period),
	}
}

func (r *record) policy() policy {
	if r.scheduler == nil {
		return policy{}
	}
	return r.scheduler.policy
}
