package semaphore

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// Settings are the optional properties of a semaphore. In a request, an unset field keeps its current value, and
// the value 0 switches a setting off. In a reply, a setting that is off is unset.
//
// A field's name in capitals is its option in SEM.CREATE. To carry a new setting of an existing type, add its field
// here, in With and in fsm/template.go, and run "make generate". Tests notice if one of those is missing.
type Settings struct {
	Lease      OptionalDuration // default lease
	MaxLease   OptionalDuration // longest lease that a request can have
	MaxHold    OptionalDuration // age at which a grant ends, however often it was renewed
	Quarantine OptionalDuration // how long an expired permit stays out of circulation
	Idle       OptionalDuration // how long an unused semaphore is kept
	GroupLimit OptionalInt      // permits that one group can hold, unless SetGroup overrides it
	MaxWaiters OptionalInt      // waiters that one group can have
	Rate       OptionalRate     // a grant takes one token, whatever its permits
	Budget     OptionalRate     // a grant takes as many tokens as its cost

	// Each group has a bucket of its own with these settings, unless SetGroup overrides them.
	GroupRate   OptionalRate
	GroupBudget OptionalRate
}

// With returns a copy of s in which each field that is set in changes is replaced. A field that changes switches off
// becomes unset.
func (s Settings) With(changes Settings) Settings {
	changes = changes.FillBursts(s)
	return Settings{
		Lease:       changed(s.Lease, changes.Lease),
		MaxLease:    changed(s.MaxLease, changes.MaxLease),
		MaxHold:     changed(s.MaxHold, changes.MaxHold),
		Quarantine:  changed(s.Quarantine, changes.Quarantine),
		Idle:        changed(s.Idle, changes.Idle),
		GroupLimit:  changed(s.GroupLimit, changes.GroupLimit),
		MaxWaiters:  changed(s.MaxWaiters, changes.MaxWaiters),
		Rate:        changed(s.Rate, changes.Rate),
		Budget:      changed(s.Budget, changes.Budget),
		GroupRate:   changed(s.GroupRate, changes.GroupRate),
		GroupBudget: changed(s.GroupBudget, changes.GroupBudget),
	}
}

// changed returns one setting after a change.
func changed[T setting](current, change T) T {
	if !change.isSet() {
		return current
	}
	if change.isOff() {
		var unset T
		return unset
	}
	return change
}

// FillBursts returns the changes in s with a burst for each bucket that lacks one. See OptionalRate.
func (s Settings) FillBursts(current Settings) Settings {
	s.Rate = s.Rate.fillBurst(current.Rate, NewRate)
	s.Budget = s.Budget.fillBurst(current.Budget, NewBudget)
	s.GroupRate = s.GroupRate.fillBurst(current.GroupRate, NewRate)
	s.GroupBudget = s.GroupBudget.fillBurst(current.GroupBudget, NewGroupBudget)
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
	return Errorf(CodeConflict, "this semaphore exists with %s, but the request has %s",
		strings.Join(exists, ", "), strings.Join(requested, ", "))
}

// setting is a field of Settings.
type setting interface {
	isSet() bool
	isOff() bool
	inRange() bool
	arguments() string // as in a command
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
	return name + " " + field.arguments()
}

// OptionalDuration is a duration that may be unset.
type OptionalDuration struct {
	Set   bool
	Value time.Duration
}

// Some returns an OptionalDuration that is set to d.
func Some(d time.Duration) OptionalDuration { return OptionalDuration{Set: true, Value: d} }

func (d OptionalDuration) isSet() bool       { return d.Set }
func (d OptionalDuration) isOff() bool       { return d.Value == 0 }
func (d OptionalDuration) inRange() bool     { return 0 <= d.Value && d.Value <= MaxDuration }
func (d OptionalDuration) arguments() string { return fmt.Sprint(d.Value.Milliseconds()) }

// OptionalInt is a number that may be unset.
type OptionalInt struct {
	Set   bool
	Value int64
}

// SomeInt returns an OptionalInt that is set to n.
func SomeInt(n int64) OptionalInt { return OptionalInt{Set: true, Value: n} }

func (n OptionalInt) isSet() bool       { return n.Set }
func (n OptionalInt) isOff() bool       { return n.Value == 0 }
func (n OptionalInt) inRange() bool     { return 0 <= n.Value && n.Value <= MaxCapacity }
func (n OptionalInt) arguments() string { return fmt.Sprint(n.Value) }

// OptionalRate is a token bucket that may be unset. The bucket starts full, holds at most Burst tokens, and gains
// Amount tokens evenly over each Period. An Amount of 0 switches it off.
//
// In Resize and SetGroup, Burst may be 0. A bucket that has the default burst then gets the default for its new Amount,
// and any other keeps its burst. Everywhere else, Burst is required. NewRate, NewBudget and NewGroupBudget supply the default.
type OptionalRate struct {
	Set    bool
	Amount int64         // up to MaxAmount
	Period time.Duration // 1 ms … MaxPeriod
	Burst  int64         // 1 … MaxAmount
}

// NewRate returns the setting for a RATE. A burst of 0 selects the default of 1, which spaces the grants evenly, because
// providers often check a limit per minute each second.
func NewRate(amount int64, period time.Duration, burst int64) OptionalRate {
	return newBucket(amount, period, cmp.Or(burst, 1))
}

// NewBudget returns the setting for the BUDGET of a semaphore. A burst of 0 selects the default, a twentieth of the
// amount. That keeps the load on a provider smooth, and leaves room for refunds, which a full bucket would lose.
func NewBudget(amount int64, period time.Duration, burst int64) OptionalRate {
	return newBucket(amount, period, cmp.Or(burst, max(1, amount/20)))
}

// NewGroupBudget returns the setting for the budget of a group. A burst of 0 selects the default, the whole amount, because
// that budget is an allowance which a customer may spend at once.
func NewGroupBudget(amount int64, period time.Duration, burst int64) OptionalRate {
	return newBucket(amount, period, cmp.Or(burst, amount))
}

func newBucket(amount int64, period time.Duration, burst int64) OptionalRate {
	if amount == 0 {
		return OptionalRate{Set: true}
	}
	return OptionalRate{Set: true, Amount: amount, Period: period, Burst: burst}
}

// fillBurst returns r, a change of current, with a burst. withDefault is the constructor for this kind of bucket.
func (r OptionalRate) fillBurst(current OptionalRate, withDefault func(int64, time.Duration, int64) OptionalRate) OptionalRate {
	if !r.Set || r.Burst != 0 {
		return r
	}
	if current.Burst == withDefault(current.Amount, current.Period, 0).Burst {
		return withDefault(r.Amount, r.Period, 0)
	}
	return withDefault(r.Amount, r.Period, current.Burst)
}

// With returns the bucket after a change that has a burst, by the rules of Settings.With.
func (r OptionalRate) With(change OptionalRate) OptionalRate { return changed(r, change) }

func (r OptionalRate) isSet() bool { return r.Set }
func (r OptionalRate) isOff() bool { return r.Amount == 0 }

func (r OptionalRate) arguments() string {
	return fmt.Sprintf("%d %d BURST %d", r.Amount, r.Period.Milliseconds(), r.Burst)
}

func (r OptionalRate) inRange() bool {
	if r.isOff() {
		return true
	}
	validAmount := 1 <= r.Amount && r.Amount <= MaxAmount
	validPeriod := time.Millisecond <= r.Period && r.Period <= MaxPeriod
	validBurst := 1 <= r.Burst && r.Burst <= MaxAmount
	return validAmount && validPeriod && validBurst
}
