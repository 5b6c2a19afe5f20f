package fsm

import "github.com/semserver/semserver/semaphore"

// settings are a semaphore's durations in microseconds; 0 where one is not in force.
type settings struct {
	lease, maxLease, maxHold, quarantine, idle int64
}

// merge returns the settings with those given in their place, or why they contradict each other.
func (t settings) merge(given semaphore.Settings) (settings, *semaphore.Error) {
	for _, one := range []struct {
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
		if !one.setting.Set {
			continue
		}
		if one.setting.Value < 0 || one.setting.Value > semaphore.MaxDuration {
			return t, semaphore.Errorf(semaphore.CodeInvalid, "%s is out of range", one.name)
		}
		*one.stored = micros(one.setting.Value)
	}
	if t.maxLease > 0 && t.lease > t.maxLease {
		return t, semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s would be above MAXLEASE %s", millis(t.lease), millis(t.maxLease))
	}
	return t, nil
}

// public returns the settings in the terms of package semaphore.
func (t settings) public() semaphore.Settings {
	one := func(us int64) semaphore.OptionalDuration {
		if us == 0 {
			return semaphore.OptionalDuration{}
		}
		return semaphore.Some(duration(us))
	}
	return semaphore.Settings{
		Lease: one(t.lease), MaxLease: one(t.maxLease), MaxHold: one(t.maxHold),
		Quarantine: one(t.quarantine), Idle: one(t.idle),
	}
}

func checkCapacity(capacity int64) *semaphore.Error {
	if capacity < 0 || capacity > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d, not %d", int64(semaphore.MaxCapacity), capacity)
	}
	return nil
}
