package client

import "time"

// Info is the state of a semaphore, as reported by SEM.INFO.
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
	MinToken    int64 // all later tokens are greater

	WaitReason      WaitReason // why the waiters wait
	BudgetAvailable int64      // tokens in the budget; negative in debt, and 0 without a budget

	OldestWait time.Duration // how long the oldest waiter has waited; 0 if there is none
	NextExpiry time.Duration // until the next lease expires, or Forever
	NextStart  time.Duration // until the pause, the rate and the budget allow the next grant
	Paused     time.Duration // until the pause ends
	Recovery   time.Duration // until grants resume after Redis has lost a key, or Forever

	Settings Settings // nil fields are unset
	Revision int64    // rises with every change of the settings, the groups or a pause
	Counters Counters

	// Fields is the reply as it was sent, including fields that this package does not know.
	Fields Fields
}

// CapacitySource says who sets the capacity of a semaphore.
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
	WaitNone       WaitReason = "none" // there are no waiters, or no limit is known
	WaitCapacity   WaitReason = "capacity"
	WaitGroupLimit WaitReason = "group_limit"
	WaitRate       WaitReason = "rate"
	WaitBudget     WaitReason = "budget"
	WaitPause      WaitReason = "pause"
)

// Counters count what has happened to a semaphore since it was created.
type Counters struct {
	GrantsImmediate int64 // grants without waiting
	GrantsWaited    int64 // grants to waiters
	Refused         int64 // requests that got no permit and did not wait
	WaitTimeouts    int64 // waits that ended without a grant
	Releases        int64
	Renewals        int64
	Expirations     int64 // leases that ended while held
	Reconciled      int64 // permits restored by SEM.RECONCILE
	CostTotal       int64 // costs of the grants that were under a budget, after settlement

	WaitTotal time.Duration // time spent in the queue, with or without a grant
	HeldTotal time.Duration // time for which permits were held
}

func newInfo(f Fields) Info {
	return Info{
		Name:            f.Text("name"),
		Usage:           Usage{Capacity: f.Int("capacity"), InUse: f.Int("in_use"), Available: f.Int("available")},
		CapacitySource:  CapacitySource(f.Text("capacity_source")),
		Excess:          f.Int("excess"),
		Quarantined:     f.Int("quarantined"),
		Missing:         f.Int("missing"),
		Surplus:         f.Int("surplus"),
		Holders:         f.Int("holders"),
		Waiters:         f.Int("waiters"),
		LostNodeWaiters: f.Int("lost_node_waiters"),
		Groups:          f.Int("groups"),
		FencingRows:     f.Int("fencing_rows"),
		LastToken:       f.Int("last_token"),
		MinToken:        f.Int("min_token"),
		WaitReason:      WaitReason(f.Text("wait_reason")),
		BudgetAvailable: f.Int("budget_available"),
		OldestWait:      f.duration("oldest_wait_ms"),
		NextExpiry:      f.duration("next_expiry_ms"),
		NextStart:       f.duration("next_start_ms"),
		Paused:          f.duration("paused_ms"),
		Recovery:        f.duration("recovery_ms"),
		Settings:        newSettings(f),
		Revision:        f.Int("revision"),
		Counters: Counters{
			GrantsImmediate: f.Int("grants_immediate"),
			GrantsWaited:    f.Int("grants_waited"),
			Refused:         f.Int("refused"),
			WaitTimeouts:    f.Int("wait_timeouts"),
			Releases:        f.Int("releases"),
			Renewals:        f.Int("renewals"),
			Expirations:     f.Int("expirations"),
			Reconciled:      f.Int("reconciled"),
			CostTotal:       f.Int("cost_total"),
			WaitTotal:       f.duration("wait_ms_total"),
			HeldTotal:       f.duration("held_ms_total"),
		},
		Fields: f,
	}
}

func newSettings(f Fields) Settings {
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
func rateSetting(f Fields, name string) *Rate {
	return rateIfSet(Rate{Amount: f.Int(name), Period: f.duration(name + "_period_ms"), Burst: f.Int(name + "_burst")})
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
func setting[T ~int64](f Fields, name string, unit T) *T {
	n, ok := f.Value(name).(int64)
	if !ok || n < 0 {
		return nil
	}
	return new(T(n) * unit)
}

func (f Fields) duration(name string) time.Duration { return fromMillis(f.Int(name)) }
