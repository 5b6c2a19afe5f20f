package wire

import (
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// Holder is a row of SEM.HOLDERS.
type Holder struct {
	Holder      string `json:"holder"`
	Token       int64  `json:"token"`
	Slot        int64  `json:"slot"`
	Permits     int64  `json:"permits"`
	RemainingMS int64  `json:"remaining_ms"` // until the lease expires, or None
	HeldMS      int64  `json:"held_ms"`
	Label       string `json:"label"`
	Group       string `json:"group"`
	Cost        int64  `json:"cost"` // the estimate
}

// NewHolder converts a backend's row.
func NewHolder(row semaphore.HolderRow) Holder {
	return Holder{
		Holder:      row.Holder,
		Token:       row.Token,
		Slot:        row.Slot,
		Permits:     row.Permits,
		RemainingMS: LeaseMillis(row.Remaining),
		HeldMS:      row.Held.Milliseconds(),
		Label:       row.Label,
		Group:       row.Group,
		Cost:        row.Cost,
	}
}

// Waiter is a row of SEM.WAITERS.
type Waiter struct {
	Holder      string `json:"holder"`
	Permits     int64  `json:"permits"`
	WaitedMS    int64  `json:"waited_ms"`
	RemainingMS int64  `json:"remaining_ms"` // until the wait times out
	Label       string `json:"label"`
	Group       string `json:"group"`
	PriorityMS  int64  `json:"priority_ms"`
	Cost        int64  `json:"cost"` // the estimate
}

// NewWaiter converts a backend's row.
func NewWaiter(row semaphore.WaiterRow) Waiter {
	return Waiter{
		Holder:      row.Holder,
		Permits:     row.Permits,
		WaitedMS:    row.Waited.Milliseconds(),
		RemainingMS: row.Remaining.Milliseconds(),
		Label:       row.Label,
		Group:       row.Group,
		PriorityMS:  row.Priority.Milliseconds(),
		Cost:        row.Cost,
	}
}

// Group is a row of SEM.GROUPS. [semaphore.GroupRow] explains the fields.
type Group struct {
	Group       string `json:"group"`
	InUse       int64  `json:"in_use"`
	Waiters     int64  `json:"waiters"`
	Limit       int64  `json:"limit"` // or None
	Weight      int64  `json:"weight"`
	WaitReason  string `json:"wait_reason"`
	PausedMS    int64  `json:"paused_ms"`
	NextStartMS int64  `json:"next_start_ms"`
	Buckets
	BudgetAvailable int64 `json:"budget_available"`
	OwnLimit        int64 `json:"own_limit"`  // or None
	OwnRate         int64 `json:"own_rate"`   // the same as Rate, or None
	OwnBudget       int64 `json:"own_budget"` // the same as Budget, or None
}

// NewGroup converts a backend's row.
func NewGroup(row semaphore.GroupRow) Group {
	return Group{
		Group:           row.Group,
		InUse:           row.InUse,
		Waiters:         row.Waiters,
		Limit:           row.Limit,
		Weight:          row.Weight,
		WaitReason:      row.WaitReason.String(),
		PausedMS:        DelayMillis(row.Paused),
		NextStartMS:     DelayMillis(row.NextStart),
		Buckets:         NewBuckets(row.Rate, row.Budget),
		BudgetAvailable: row.BudgetAvailable,
		OwnLimit:        optional(row.OwnLimit),
		OwnRate:         setting(row.OwnRate.Amount),
		OwnBudget:       setting(row.OwnBudget.Amount),
	}
}

// Node is an element of SEM.NODE LIST. server.Member explains the fields.
type Node struct {
	ID        string `json:"id"`
	Label     string `json:"label"`
	Address   string `json:"address"`
	Role      string `json:"role"`
	Voter     bool   `json:"voter"`
	Self      bool   `json:"self"`
	Applied   int64  `json:"applied_index"`
	Reachable bool   `json:"reachable"`
	Version   string `json:"version"`
	UptimeMS  *int64 `json:"uptime_ms"` // nil unless it is reachable
	Lag       *int64 `json:"lag"`       // nil if unknown
}

// HasQuorum reports whether one of the nodes leads. A leader steps down when it loses its quorum.
func HasQuorum(nodes []Node) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Role == "leader" && n.Reachable })
}
