package semaphore

import (
	"fmt"
	"regexp"
	"strings"
)

// CapacityConflict returns the error for an Acquire that relies on a smaller capacity than the semaphore has.
func CapacityConflict(key string, capacity, requested int64) *Error {
	return Errorf(CodeConflict, "semaphore %q has capacity %d, not %d; change it with SEM.RESIZE or: semctl resize %s %d",
		key, capacity, requested, shellWord(key), requested)
}

// plainWord matches a key that is safe to paste into a shell.
var plainWord = regexp.MustCompile(`^\w[\w.:/@-]*$`)

// shellWord returns key, or a placeholder if key would need quoting.
func shellWord(key string) string {
	if plainWord.MatchString(key) {
		return key
	}
	return "KEY"
}

// Conflict returns the error for a Create that does not match the existing semaphore. The message lists the
// values that differ.
func (r Create) Conflict(capacity int64, stored Settings) *Error {
	var exists, requested []string
	if capacity != r.Capacity {
		exists, requested = append(exists, fmt.Sprintf("CAPACITY %d", capacity)), append(requested, fmt.Sprintf("CAPACITY %d", r.Capacity))
	}
	for _, s := range []struct {
		name          string
		stored, given OptionalDuration
	}{
		{"LEASE", stored.Lease, r.Settings.Lease},
		{"MAXLEASE", stored.MaxLease, r.Settings.MaxLease},
		{"MAXHOLD", stored.MaxHold, r.Settings.MaxHold},
		{"QUARANTINE", stored.Quarantine, r.Settings.Quarantine},
		{"IDLE", stored.Idle, r.Settings.Idle},
	} {
		if s.given.Set && s.given.Value != s.stored.Value {
			exists, requested = append(exists, s.stored.format(s.name)), append(requested, s.given.format(s.name))
		}
	}
	return Errorf(CodeConflict, "this semaphore exists with %s, not %s", strings.Join(exists, ", "), strings.Join(requested, ", "))
}

// format returns a setting as it appears on the wire, in milliseconds.
func (s OptionalDuration) format(name string) string {
	if s.Value == 0 {
		return "no " + name
	}
	return fmt.Sprintf("%s %d", name, s.Value.Milliseconds())
}
