package semaphore

import (
	"fmt"
	"regexp"
	"slices"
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
	want := r.Settings.options()
	for i, have := range stored.options() {
		if want[i].set && want[i].text != have.text {
			exists, requested = append(exists, have.text), append(requested, want[i].text)
		}
	}
	return Errorf(CodeConflict, "this semaphore exists with %s, not %s", strings.Join(exists, ", "), strings.Join(requested, ", "))
}

// option is a setting as it appears in a command, such as "LEASE 30000", or "no LEASE" if it is off.
type option struct {
	set  bool
	text string
}

func newOption(name string, set bool, values ...int64) option {
	if slices.Contains(values, 0) {
		return option{set, "no " + name}
	}
	for _, v := range values {
		name += fmt.Sprint(" ", v)
	}
	return option{set, name}
}

func (s Settings) options() []option {
	return []option{
		newOption("LEASE", s.Lease.Set, s.Lease.Value.Milliseconds()),
		newOption("MAXLEASE", s.MaxLease.Set, s.MaxLease.Value.Milliseconds()),
		newOption("MAXHOLD", s.MaxHold.Set, s.MaxHold.Value.Milliseconds()),
		newOption("QUARANTINE", s.Quarantine.Set, s.Quarantine.Value.Milliseconds()),
		newOption("IDLE", s.Idle.Set, s.Idle.Value.Milliseconds()),
		newOption("GROUPLIMIT", s.GroupLimit.Set, s.GroupLimit.Value),
		newOption("MAXWAITERS", s.MaxWaiters.Set, s.MaxWaiters.Value),
		newOption("RATE", s.Rate.Set, s.Rate.Permits, s.Rate.Period.Milliseconds()),
	}
}
