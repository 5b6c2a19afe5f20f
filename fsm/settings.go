package fsm

import "github.com/semserver/semserver/semaphore"

// settings are a semaphore's durations in microseconds. 0 means unset.
type settings struct {
	lease, maxLease, maxHold, quarantine, idle int64
}

// merge returns t with the given settings applied, or an error if the result is invalid.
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
			return t, semaphore.Errorf(semaphore.CodeInvalid, "%s is out of range", field.name)
		}
		*field.stored = micros(field.setting.Value)
	}
	if t.maxLease > 0 && t.lease > t.maxLease {
		return t, semaphore.Errorf(semaphore.CodeInvalid, "LEASE %s would exceed MAXLEASE %s", millis(t.lease), millis(t.maxLease))
	}
	return t, nil
}

func (t settings) public() semaphore.Settings {
	optional := func(us int64) semaphore.OptionalDuration {
		if us == 0 {
			return semaphore.OptionalDuration{}
		}
		return semaphore.Some(duration(us))
	}
	return semaphore.Settings{
		Lease: optional(t.lease), MaxLease: optional(t.maxLease), MaxHold: optional(t.maxHold),
		Quarantine: optional(t.quarantine), Idle: optional(t.idle),
	}
}

func checkCapacity(capacity int64) *semaphore.Error {
	if capacity < 0 || capacity > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d, not %d", int64(semaphore.MaxCapacity), capacity)
	}
	return nil
}
