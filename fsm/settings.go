package fsm

import "github.com/semserver/semserver/semaphore"

// settings are a semaphore's durations in microseconds. 0 means unset.
type settings struct {
	lease, maxLease, maxHold, quarantine, idle int64
}

// merge returns t with the given settings applied, or an error if they or the result are invalid.
func (t settings) merge(given semaphore.Settings) (settings, *semaphore.Error) {
	for _, field := range []struct {
		name    string
		setting semaphore.OptionalDuration
		stored  *int64
	}{
		{"LEASE", given.Lease, &t.lease},
		{"MAXLEASE", given.MaxLease, &t.maxLease},
		{"MAXHOLD", given.MaxHold, &t.maxHold},
		{"QUARANTINE", given.Quarantine, &t.quarantine},
		{"IDLE", given.Idle, &t.idle},
	} {
		if !field.setting.Set {
			continue
		}
		if field.setting.Value < 0 || field.setting.Value > semaphore.MaxDuration {
			return t, outOfRange(field.name)
		}
		*field.stored = micros(field.setting.Value)
	}
	if t.maxLease > 0 && t.lease > t.maxLease {
		return t, semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s would exceed MAXLEASE %s", millis(t.lease), millis(t.maxLease))
	}
	return t, policy{}.merge(given).check()
}

// policy holds the settings of a scheduler. 0 means unset.
type policy struct {
	groupLimit, maxWaiters int64
	rate, period           int64 // at most rate permits in any period, which is in microseconds
}

// merge returns p with the given settings applied.
func (p policy) merge(given semaphore.Settings) policy {
	if given.GroupLimit.Set {
		p.groupLimit = given.GroupLimit.Value
	}
	if given.MaxWaiters.Set {
		p.maxWaiters = given.MaxWaiters.Value
	}
	if given.Rate.Set {
		p.rate, p.period = given.Rate.Permits, micros(given.Rate.Period)
	}
	if p.rate == 0 || p.period == 0 {
		p.rate, p.period = 0, 0
	}
	return p
}

func (p policy) check() *semaphore.Error {
	switch {
	case p.groupLimit < 0 || p.groupLimit > semaphore.MaxCapacity:
		return outOfRange("GROUPLIMIT")
	case p.maxWaiters < 0:
		return outOfRange("MAXWAITERS")
	case p.rate < 0 || p.rate > semaphore.MaxRate || p.period < 0 || p.period > micros(semaphore.MaxDuration):
		return outOfRange("RATE")
	}
	return nil
}

func (r *record) policy() policy {
	if r.scheduler == nil {
		return policy{}
	}
	return r.scheduler.policy
}

// setPolicy applies the given settings, which must be valid. The caller serves the queue.
func (s *State) setPolicy(m *sem, given semaphore.Settings) {
	p := m.rec.policy().merge(given)
	if p == m.rec.policy() {
		return
	}
	sc := s.mutableScheduler(m)
	sc.policy = p
	sc.expire(s.now) // the period may be shorter
	for _, rec := range sc.groups.Values() {
		g := sc.byName[rec.name]
		sc.untrack(g)
		sc.track(g)
	}
}

func outOfRange(name string) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeInvalid, "%s is out of range", name)
}

func (r *record) publicSettings() semaphore.Settings {
	t, p := r.settings, r.policy()
	optional := func(us int64) semaphore.OptionalDuration {
		if us == 0 {
			return semaphore.OptionalDuration{}
		}
		return semaphore.Some(duration(us))
	}
	return semaphore.Settings{
		Lease: optional(t.lease), MaxLease: optional(t.maxLease), MaxHold: optional(t.maxHold),
		Quarantine: optional(t.quarantine), Idle: optional(t.idle),
		GroupLimit: semaphore.OptionalInt{Set: p.groupLimit > 0, Value: p.groupLimit},
		MaxWaiters: semaphore.OptionalInt{Set: p.maxWaiters > 0, Value: p.maxWaiters},
		Rate:       semaphore.OptionalRate{Set: p.rate > 0, Permits: p.rate, Period: duration(p.period)},
	}
}

func checkCapacity(capacity int64) *semaphore.Error {
	if capacity < 0 || capacity > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d, not %d", int64(semaphore.MaxCapacity), capacity)
	}
	return nil
}
