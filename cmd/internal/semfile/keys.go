package semfile

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// keys returns the keys of an entry that have a single value, in the order in which they are written.
func (e *Entry) keys() []key {
	s := &e.Settings
	return slices.Concat(
		intKey("capacity", &e.Capacity, ParseCount),
		durationKey("lease", &s.Lease),
		durationKey("max-lease", &s.MaxLease),
		durationKey("max-hold", &s.MaxHold),
		durationKey("quarantine", &s.Quarantine),
		durationKey("idle", &s.Idle),
		intKey("group-limit", &s.GroupLimit, ParseLimit),
		intKey("max-waiters", &s.MaxWaiters, ParseLimit),
		bucketKeys("rate", &s.Rate, semaphore.NewRate),
		bucketKeys("budget", &s.Budget, semaphore.NewBudget),
		bucketKeys("group-rate", &s.GroupRate, semaphore.NewRate),
		bucketKeys("group-budget", &s.GroupBudget, semaphore.NewGroupBudget),
		tokenKey("min-token", &e.MinToken),
	)
}

// keys is like Entry.keys.
func (g *Group) keys() []key {
	return slices.Concat(
		ownLimitKey("limit", &g.Limit),
		intKey("weight", &g.Weight, ParseWeight),
		bucketKeys("rate", &g.Rate, semaphore.NewRate),
		bucketKeys("budget", &g.Budget, semaphore.NewGroupBudget),
	)
}

// key connects a key in the file with a field of one Entry or Group. Keys are parsed in the order of their table,
// whatever their order in the file.
type key struct {
	name    string
	parse   func(text string) error
	isSet   bool   // otherwise the key is left out
	text    string // the field's value when the table was made
	implied bool   // see Value.Implied
}

func intKey(name string, field *semaphore.OptionalInt, parse func(string) (int64, error)) []key {
	return []key{{
		name: name,
		parse: func(text string) error {
			n, err := parse(text)
			*field = semaphore.SomeInt(n)
			return err
		},
		isSet: field.Set,
		text:  strconv.FormatInt(field.Value, 10),
	}}
}

// ownLimitKey is for the limit of a group. There, 0 stops the group, so "none" must leave the field unset.
func ownLimitKey(name string, field *semaphore.OptionalInt) []key {
	keys := intKey(name, field, ParseCount)
	parseNumber := keys[0].parse
	keys[0].parse = func(text string) error {
		if isNone(text) {
			return nil
		}
		return parseNumber(text)
	}
	return keys
}

func durationKey(name string, field *semaphore.OptionalDuration) []key {
	return []key{{
		name: name,
		parse: func(text string) error {
			d, err := ParseDuration(text)
			*field = semaphore.Some(d)
			return err
		},
		isSet: field.Set,
		text:  FormatDuration(field.Value),
	}}
}

func tokenKey(name string, field *int64) []key {
	return []key{{
		name: name,
		parse: func(text string) (err error) {
			*field, err = ParseMinToken(text)
			return err
		},
		isSet: *field != 0,
		text:  strconv.FormatInt(*field, 10),
	}}
}

// bucketKeys returns the key of a rate or budget, and that of its burst. newBucket supplies the default burst.
func bucketKeys(name string, field *semaphore.OptionalRate, newBucket func(int64, time.Duration, int64) semaphore.OptionalRate) []key {
	bucket := key{
		name: name,
		parse: func(text string) error {
			amount, period, err := ParseRate(text)
			*field = newBucket(amount, period, 0)
			return err
		},
		isSet: field.Set,
		text:  FormatRate(field.Amount, field.Period),
	}

	isDefault := field.Burst == newBucket(field.Amount, field.Period, 0).Burst
	burst := key{
		name:    name + "-burst",
		implied: isDefault,
		parse: func(text string) (err error) {
			if isNone(text) {
				return nil
			}
			if field.Amount == 0 {
				return fmt.Errorf("requires a %s above 0", name)
			}
			field.Burst, err = ParseAmount(text)
			return err
		},
		isSet: field.Amount != 0,
		text:  strconv.FormatInt(field.Burst, 10),
	}
	return []key{bucket, burst}
}
