package wire

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// Usage is the reply to SEM.RESIZE.
type Usage struct {
	Capacity  int64 `json:"capacity"`
	InUse     int64 `json:"in_use"`
	Available int64 `json:"available"`
}

// Summary is the part of a [Semaphore] that a list of semaphores shows. It is small, because a list can have thousands.
type Summary struct {
	Name string `json:"name"`
	Usage
	Holders      int64  `json:"holders"`
	Waiters      int64  `json:"waiters"`
	OldestWaitMS int64  `json:"oldest_wait_ms"`
	PausedMS     int64  `json:"paused_ms"`
	NextStartMS  int64  `json:"next_start_ms"`
	WaitReason   string `json:"wait_reason"`
}

// Semaphore is the reply to SEM.INFO. [semaphore.Info] explains the fields.
type Semaphore struct {
	Summary
	CapacitySource  string `json:"capacity_source"`
	Excess          int64  `json:"excess"`
	Quarantined     int64  `json:"quarantined"`
	Missing         int64  `json:"missing"`
	Surplus         int64  `json:"surplus"`
	Groups          int64  `json:"groups"`
	LostNodeWaiters int64  `json:"lost_node_waiters"`
	NextExpiryMS    int64  `json:"next_expiry_ms"` // or None
	LastToken       int64  `json:"last_token"`
	MinToken        int64  `json:"min_token"`
	FencingRows     int64  `json:"fencing_rows"`
	BudgetAvailable int64  `json:"budget_available"`
	Revision        int64  `json:"revision"`
	Settings
	Counters
}

// Settings are the options of SEM.CREATE. A setting that is off is None.
type Settings struct {
	LeaseMS      int64 `json:"lease_ms"`
	MaxLeaseMS   int64 `json:"max_lease_ms"`
	MaxHoldMS    int64 `json:"max_hold_ms"`
	QuarantineMS int64 `json:"quarantine_ms"`
	IdleMS       int64 `json:"idle_ms"`
	GroupLimit   int64 `json:"group_limit"`
	MaxWaiters   int64 `json:"max_waiters"`
	Buckets
	GroupBuckets
}

// Buckets are the RATE and BUDGET options of a semaphore or a group. The fields of one that is off are None.
type Buckets struct {
	Rate           int64 `json:"rate"`
	RatePeriodMS   int64 `json:"rate_period_ms"`
	RateBurst      int64 `json:"rate_burst"`
	Budget         int64 `json:"budget"`
	BudgetPeriodMS int64 `json:"budget_period_ms"`
	BudgetBurst    int64 `json:"budget_burst"`
}

// GroupBuckets are like [Buckets], for the options GROUPRATE and GROUPBUDGET.
type GroupBuckets struct {
	GroupRate           int64 `json:"group_rate"`
	GroupRatePeriodMS   int64 `json:"group_rate_period_ms"`
	GroupRateBurst      int64 `json:"group_rate_burst"`
	GroupBudget         int64 `json:"group_budget"`
	GroupBudgetPeriodMS int64 `json:"group_budget_period_ms"`
	GroupBudgetBurst    int64 `json:"group_budget_burst"`
}

// Counters count what has happened to a semaphore since it was created.
type Counters struct {
	GrantsImmediate int64 `json:"grants_immediate"`
	GrantsWaited    int64 `json:"grants_waited"`
	Refused         int64 `json:"refused"`
	WaitTimeouts    int64 `json:"wait_timeouts"`
	Releases        int64 `json:"releases"`
	Renewals        int64 `json:"renewals"`
	Expirations     int64 `json:"expirations"`
	Reconciled      int64 `json:"reconciled"`
	WaitMSTotal     int64 `json:"wait_ms_total"`
	HeldMSTotal     int64 `json:"held_ms_total"`
	CostTotal       int64 `json:"cost_total"`
}

// NewSemaphore converts a backend's reply.
func NewSemaphore(info *semaphore.Info) Semaphore {
	nextExpiry := int64(None)
	if info.NextExpiry.Set {
		nextExpiry = info.NextExpiry.Value.Milliseconds()
	}
	return Semaphore{
		Summary: Summary{
			Name:         info.Name,
			Usage:        Usage(info.Usage),
			Holders:      info.Holders,
			Waiters:      info.Waiters,
			OldestWaitMS: info.OldestWait.Milliseconds(),
			PausedMS:     DelayMillis(info.Paused),
			NextStartMS:  DelayMillis(info.NextStart),
			WaitReason:   info.WaitReason.String(),
		},
		CapacitySource:  info.CapacitySource.String(),
		Excess:          info.Excess,
		Quarantined:     info.Quarantined,
		Missing:         info.Missing,
		Surplus:         info.Surplus,
		Groups:          info.Groups,
		LostNodeWaiters: info.LostNodeWaiters,
		NextExpiryMS:    nextExpiry,
		LastToken:       info.LastToken,
		MinToken:        info.MinToken,
		FencingRows:     info.FencingRows,
		BudgetAvailable: info.BudgetAvailable,
		Revision:        info.Revision,
		Settings:        newSettings(info.Settings),
		Counters:        newCounters(info.Counters),
	}
}

func newSettings(s semaphore.Settings) Settings {
	return Settings{
		LeaseMS:      durationSetting(s.Lease.Value),
		MaxLeaseMS:   durationSetting(s.MaxLease.Value),
		MaxHoldMS:    durationSetting(s.MaxHold.Value),
		QuarantineMS: durationSetting(s.Quarantine.Value),
		IdleMS:       durationSetting(s.Idle.Value),
		GroupLimit:   setting(s.GroupLimit.Value),
		MaxWaiters:   setting(s.MaxWaiters.Value),
		Buckets:      NewBuckets(s.Rate, s.Budget),
		GroupBuckets: newGroupBuckets(s.GroupRate, s.GroupBudget),
	}
}

// NewBuckets converts a backend's settings.
func NewBuckets(rate, budget semaphore.OptionalRate) Buckets {
	return Buckets{
		Rate:           setting(rate.Amount),
		RatePeriodMS:   durationSetting(rate.Period),
		RateBurst:      setting(rate.Burst),
		Budget:         setting(budget.Amount),
		BudgetPeriodMS: durationSetting(budget.Period),
		BudgetBurst:    setting(budget.Burst),
	}
}

func newGroupBuckets(rate, budget semaphore.OptionalRate) GroupBuckets {
	return GroupBuckets{
		GroupRate:           setting(rate.Amount),
		GroupRatePeriodMS:   durationSetting(rate.Period),
		GroupRateBurst:      setting(rate.Burst),
		GroupBudget:         setting(budget.Amount),
		GroupBudgetPeriodMS: durationSetting(budget.Period),
		GroupBudgetBurst:    setting(budget.Burst),
	}
}

// setting returns None for a setting that is off, which a backend reports as 0.
func setting(value int64) int64 {
	if value == 0 {
		return None
	}
	return value
}

func durationSetting(value time.Duration) int64 { return setting(value.Milliseconds()) }

func newCounters(c semaphore.Counters) Counters {
	return Counters{
		GrantsImmediate: c.GrantsImmediate,
		GrantsWaited:    c.GrantsWaited,
		Refused:         c.Refused,
		WaitTimeouts:    c.WaitTimeouts,
		Releases:        c.Releases,
		Renewals:        c.Renewals,
		Expirations:     c.Expirations,
		Reconciled:      c.Reconciled,
		WaitMSTotal:     c.WaitTotal.Milliseconds(),
		HeldMSTotal:     c.HeldTotal.Milliseconds(),
		CostTotal:       c.CostTotal,
	}
}
