package semaphore

import (
	"fmt"
	"reflect"
	"strings"
	"time"
)

// Settings are the optional properties of a semaphore. In a request, an unset field keeps its current value, and
// the value 0 switches a setting off. In a reply, a setting that is off is unset.
//
// A field's name in capitals is its option in SEM.CREATE. The methods of Settings use reflection, and the encodings are
// generated. So to carry a new setting of an existing type, add its field here and run "make generate".
type Settings struct {
	Lease      OptionalDuration // default lease
	MaxLease   OptionalDuration // longest lease that a request can have
	MaxHold    OptionalDuration // age at which a grant ends, however often it was renewed
	Quarantine OptionalDuration // how long an expired permit stays out of circulation
	Idle       OptionalDuration // how long an unused semaphore is kept
	GroupLimit OptionalInt      // permits that one group can hold, unless SetGroup overrides it
	MaxWaiters OptionalInt      // waiters that one group can have
	Rate       OptionalRate
}

// With returns a copy of s in which each field that is set in changes is replaced. A field that changes switches off
// becomes unset.
func (s Settings) With(changes Settings) Settings {
	result := reflect.ValueOf(&s).Elem()
	for i, change := range changes.fields() {
		if !change.isSet() {
			continue
		}
		if change.isOff() {
			result.Field(i).SetZero()
		} else {
			result.Field(i).Set(reflect.ValueOf(change))
		}
	}
	return s
}

// CheckRanges returns an error for the first setting that is negative or too large.
func (s Settings) CheckRanges() *Error {
	for i, field := range s.fields() {
		if !field.inRange() {
			return OutOfRange(optionName(i))
		}
	}
	return nil
}

// Conflict returns the error for a Create that does not match the existing semaphore. The message lists the
// values that differ.
func (r Create) Conflict(capacity int64, stored Settings) *Error {
	var exists, requested []string
	if capacity != r.Capacity {
		exists = append(exists, fmt.Sprintf("CAPACITY %d", capacity))
		requested = append(requested, fmt.Sprintf("CAPACITY %d", r.Capacity))
	}

	storedFields := stored.fields()
	for i, field := range r.Settings.fields() {
		have := formatOption(optionName(i), storedFields[i])
		want := formatOption(optionName(i), field)
		if field.isSet() && want != have {
			exists = append(exists, have)
			requested = append(requested, want)
		}
	}
	return Errorf(CodeConflict, "this semaphore exists with %s, not %s", strings.Join(exists, ", "), strings.Join(requested, ", "))
}

// setting is a field of Settings.
type setting interface {
	isSet() bool
	isOff() bool
	inRange() bool
	arguments() []int64 // as in a command
}

// fields returns the fields of s in the order of their declaration.
func (s Settings) fields() []setting {
	value := reflect.ValueOf(s)
	fields := make([]setting, value.NumField())
	for i := range fields {
		fields[i] = value.Field(i).Interface().(setting)
	}
	return fields
}

// optionName returns the option for the i-th field of Settings.
func optionName(i int) string { return strings.ToUpper(reflect.TypeFor[Settings]().Field(i).Name) }

// formatOption returns a setting as it appears in a command, such as "LEASE 30000", or "no LEASE" if it is off.
func formatOption(name string, field setting) string {
	if field.isOff() {
		return "no " + name
	}
	text := name
	for _, argument := range field.arguments() {
		text += fmt.Sprint(" ", argument)
	}
	return text
}

// OptionalDuration is a duration that may be unset.
type OptionalDuration struct {
	Set   bool
	Value time.Duration
}

// Some returns an OptionalDuration that is set to d.
func Some(d time.Duration) OptionalDuration { return OptionalDuration{Set: true, Value: d} }

func (d OptionalDuration) isSet() bool        { return d.Set }
func (d OptionalDuration) isOff() bool        { return d.Value == 0 }
func (d OptionalDuration) inRange() bool      { return 0 <= d.Value && d.Value <= MaxDuration }
func (d OptionalDuration) arguments() []int64 { return []int64{d.Value.Milliseconds()} }

// OptionalInt is a number that may be unset.
type OptionalInt struct {
	Set   bool
	Value int64
}

// SomeInt returns an OptionalInt that is set to n.
func SomeInt(n int64) OptionalInt { return OptionalInt{Set: true, Value: n} }

func (n OptionalInt) isSet() bool        { return n.Set }
func (n OptionalInt) isOff() bool        { return n.Value == 0 }
func (n OptionalInt) inRange() bool      { return 0 <= n.Value && n.Value <= MaxCapacity }
func (n OptionalInt) arguments() []int64 { return []int64{n.Value} }

// OptionalRate is a rate limit that may be unset: at most Permits are granted in any Period. If either is 0, there is
// no limit.
type OptionalRate struct {
	Set     bool
	Permits int64 // up to MaxRate
	Period  time.Duration
}

func (r OptionalRate) isSet() bool        { return r.Set }
func (r OptionalRate) isOff() bool        { return r.Permits == 0 || r.Period == 0 }
func (r OptionalRate) arguments() []int64 { return []int64{r.Permits, r.Period.Milliseconds()} }

func (r OptionalRate) inRange() bool {
	return 0 <= r.Permits && r.Permits <= MaxRate && Some(r.Period).inRange()
}
