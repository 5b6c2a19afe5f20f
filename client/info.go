package client

import (
	"iter"
	"time"
)

// Info is the state of a semaphore, as reported by SEM.INFO.
// Unstable: it may change in any release.
type Info struct {
	Name string
	Usage
	CapacitySource CapacitySource

	Excess      int64 // permits in use beyond the capacity, after shrinking
	Quarantined int64 // permits that are out of circulation after their lease expired
	Missing     int64 // permits that were lost in Redis
	Surplus     int64 // permits that were duplicated in Redis

	Holders         int64
	Waiters         int64
	LostNodeWaiters int64 // waiters whose node has stopped or failed
	Groups          int64

	FencingRows int64 // rows that a fencing table needs, one per slot; see docs/guides/fencing.md
	LastToken   int64 // the latest fencing token
	MinToken    int64 // all later fencing tokens are greater

	WaitReason      WaitReason // why the waiters wait
	BudgetAvailable int64      // tokens in the budget; negative in debt, and 0 without a budget

	OldestWait time.Duration // how long the oldest waiter has waited; 0 if there is none, negative if unknown
	NextExpiry time.Duration // until the next lease expires, or Forever
	NextStart  time.Duration // until the pause, the rate and the budget allow the next grant
	Paused     time.Duration // until the pause ends

	Settings Settings // nil fields are unset
	Revision int64    // rises with every change of the settings, the groups or a pause
	Counters Counters

	reply fieldList
}

// Fields iterates over the reply as the server sent it, including fields that this package does not know. A value is an
// int64 or a string. The command reference lists the names.
func (info Info) Fields() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for _, field := range info.reply {
			if !yield(field.name, field.value) {
				return
			}
		}
	}
}

// CapacitySource says who sets the capacity of a semaphore.
// Unstable: it may change in any release.
type CapacitySource string

// The sources of a capacity.
const (
	CapacityFromOperator CapacitySource = "operator" // Create, Resize or a template; the option Capacity is ignored
	CapacityFromClients  CapacitySource = "clients"  // the option Capacity
)

// WaitReason says which limit keeps a request from being granted. A newer server may report others than those below.
type WaitReason string

// The reasons for waiting.
const (
	WaitNone        WaitReason = "none" // there are no waiters, or no limit is known
	WaitCapacity    WaitReason = "capacity"
	WaitGroupLimit  WaitReason = "group_limit"
	WaitGroupRate   WaitReason = "group_rate"
	WaitGroupBudget WaitReason = "group_budget" // unstable
	WaitRate        WaitReason = "rate"         // the one that all groups share
	WaitBudget      WaitReason = "budget"       // the one that all groups share; unstable
	WaitPause       WaitReason = "pause"
)

// Counters count what has happened to a semaphore since it was created.
// Unstable: it may change in any release.
type Counters struct {
	GrantsImmediate int64 // grants without waiting
	GrantsWaited    int64 // grants to waiters
	Refused         int64 // requests that got no permit and did not wait
	WaitTimeouts    int64 // waits that reached their time limit
	Releases        int64
	Renewals        int64
	Expirations     int64 // leases that ended while held
	Reconciled      int64 // permits replenished by SEM.RECONCILE
	CostTotal       int64 // costs of the grants that were under a budget, after settlement

	WaitTotal time.Duration // time spent in the queue, with or without a grant
	HeldTotal time.Duration // time for which permits were held
}

func newInfo(f fieldList) Info {
	return Info{
		Name:            f.text("name"),
		Usage:           Usage{Capacity: f.number("capacity"), InUse: f.number("in_use"), Available: f.number("available")},
		CapacitySource:  CapacitySource(f.text("capacity_source")),
		Excess:          f.number("excess"),
		Quarantined:     f.number("quarantined"),
		Missing:         f.number("missing"),
		Surplus:         f.number("surplus"),
		Holders:         f.number("holders"),
		Waiters:         f.number("waiters"),
		LostNodeWaiters: f.number("lost_node_waiters"),
		Groups:          f.number("groups"),
		FencingRows:     f.number("fencing_rows"),
		LastToken:       f.number("last_token"),
		MinToken:        f.number("min_token"),
		WaitReason:      WaitReason(f.text("wait_reason")),
		BudgetAvailable: f.number("budget_available"),
		OldestWait:      time.Duration(f.number("oldest_wait_ms")) * time.Millisecond,
		NextExpiry:      f.duration("next_expiry_ms"),
		NextStart:       f.duration("next_start_ms"),
		Paused:          f.duration("paused_ms"),
		Settings:        newSettings(f),
		Revision:        f.number("revision"),
		Counters: Counters{
			GrantsImmediate: f.number("grants_immediate"),
			GrantsWaited:    f.number("grants_waited"),
			Refused:         f.number("refused"),
			WaitTimeouts:    f.number("wait_timeouts"),
			Releases:        f.number("releases"),
			Renewals:        f.number("renewals"),
			Expirations:     f.number("expirations"),
			Reconciled:      f.number("reconciled"),
			CostTotal:       f.number("cost_total"),
			WaitTotal:       f.duration("wait_ms_total"),
			HeldTotal:       f.duration("held_ms_total"),
		},
		reply: f,
	}
}

func newSettings(f fieldList) Settings {
	return Settings{
		Lease:       setting(f, "lease_ms", time.Millisecond),
		MaxLease:    setting(f, "max_lease_ms", time.Millisecond),
		MaxHold:     setting(f, "max_hold_ms", time.Millisecond),
		Quarantine:  setting(f, "quarantine_ms", time.Millisecond),
		Idle:        setting(f, "idle_ms", time.Millisecond),
		GroupLimit:  setting(f, "group_limit", int64(1)),
		MaxWaiters:  setting(f, "max_waiters", int64(1)),
		Rate:        rateSetting(f, "rate"),
		Budget:      rateSetting(f, "budget"),
		GroupRate:   rateSetting(f, "group_rate"),
		GroupBudget: rateSetting(f, "group_budget"),
	}
}

// rateSetting reads the three fields of a rate or budget.
func rateSetting(f fieldList, name string) *Rate {
	return rateIfSet(Rate{Amount: f.number(name), Period: f.duration(name + "_period_ms"), Burst: f.number(name + "_burst")})
}

// rateIfSet returns nil for a rate or budget that the server reports as unset.
func rateIfSet(rate Rate) *Rate {
	if rate.Amount <= 0 {
		return nil
	}
	return &rate
}

// setting returns an integer field multiplied by unit. It returns nil if the field is missing or -1, which means
// unset.
func setting[T ~int64](f fieldList, name string, unit T) *T {
	n, ok := f.value(name).(int64)
	if !ok || n < 0 {
		return nil
	}
	return new(T(n) * unit)
}

// fieldList is a map reply in the server's order. Its methods return the zero value for a missing field.
type fieldList []field

type field struct {
	name  string
	value any
}

func (f fieldList) value(name string) any {
	for _, field := range f {
		if field.name == name {
			return field.value
		}
	}
	return nil
}

func (f fieldList) number(name string) int64 {
	n, _ := f.value(name).(int64)
	return n
}

func (f fieldList) text(name string) string {
	s, _ := f.value(name).(string)
	return s
}

func (f fieldList) duration(name string) time.Duration { return fromMillis(f.number(name)) }
