package semaphore

import "time"

// Reply is the result of one request: a value or an error.
//
// The value's type follows from the request:
//
//	Create, SetGroup          nil
//	Acquire                   *Grant; nil: no permit in time; *Waiting: queued
//	Release, Cancel, Check,   Number: 1 or 0
//	Delete
//	Renew                     Number: milliseconds of the lease now in force, -1 for Persist, 0: was not held
//	Reconcile                 Number: permits put back into circulation
//	Position                  Number: 1 for the first waiter, 0: not queued
//	Pause                     Number: milliseconds until the pause ends
//	Resize                    Usage
//	Inspect                   *Info
//	Holders, Waiters, Scan    *HolderPage, *WaiterPage, *KeyPage
//	Groups                    *GroupPage
type Reply struct {
	Value any
	Err   error
	// RetryAfter may be set if an Acquire got no permit. It is the time until the pause, the rate and the budget of
	// the semaphore and of the request's group allow a grant, or 0 if they do now. It is a lower bound: other requests
	// may come first, and no permit may be free by then.
	RetryAfter time.Duration
	// WaitReason is the limit that was in the way of an Acquire that got no permit. It is WaitNone if the request was
	// canceled before the backend had looked at the semaphore.
	WaitReason WaitReason
	// LeaseReason explains the reply to a Renew. That of an Acquire is in its Grant.
	LeaseReason LeaseReason
	// Released is set after a successful Release that has Force or no fencing token. It tells the event log which grant has
	// ended, and is not sent to the client.
	Released *Released
}

// Number is a reply that is a count, or 1 or 0 for true or false.
type Number int64

// Ticket identifies a request, and the waiter or grant that results from it. Process identifies one run of a
// server, and Number is unique within it. The zero Ticket identifies nothing.
type Ticket struct {
	Process uint64
	Number  uint64
}

// Range is an inclusive range of slots.
type Range struct {
	First int64
	Last  int64
}

// Grant is the reply to a successful Acquire. It must not be modified. Its lease is a duration, because
// clients do not share the server's clock.
type Grant struct {
	Holder   string
	Token    int64
	Slots    []Range       // ascending; empty if the permits have no slots
	Lease    time.Duration // remaining time, or Persist
	Reason   LeaseReason   // why Lease is short, if it is
	Replayed bool          // the holder already had this grant
	Reissued bool          // the holder already had these permits, and Acquire.NewToken has given them a new fencing token
	Ticket   Ticket        // identifies the request that this grant answers
	// Arrival records the request's place in the queue, and is 0 if the request did not wait. Only the backend
	// interprets it: Revoke uses it to give the holder its position back.
	Arrival uint64
	// OperatorCapacity is the capacity if an operator has set it, and otherwise 0. It tells a client that its
	// Acquire.Capacity was overruled.
	OperatorCapacity int64
}

// Revocable reports whether the permits may be freed if this reply does not reach its client. They may not if the
// holder had them before the request, because a client may be using them.
func (g *Grant) Revocable() bool { return !g.Replayed && !g.Reissued }

// Slot returns the lowest slot, or -1 if the permits have no slots.
func (g *Grant) Slot() int64 {
	if len(g.Slots) == 0 {
		return -1
	}
	return g.Slots[0].First
}

// LeaseReason says why a lease is shorter than the holder has asked for, or why there is none.
type LeaseReason uint8

// The reasons. If both MAXHOLD and MAXLEASE apply, the reason is LeaseMaxHold.
const (
	LeaseNone     LeaseReason = iota // no setting has shortened the lease
	LeaseMaxLease                    // the requested length exceeds MAXLEASE
	LeaseMaxHold                     // the lease ends at MAXHOLD, or the grant is too old for this renewal

	// A renewal has found no grant. A backend does not remember grants, so it cannot tell a release from an expiry.
	LeaseNotHeld  // the holder has none
	LeaseReplaced // the holder has one with another fencing token
	LeaseDeleted  // the semaphore does not exist
)

// String returns the name of the reason on the wire.
func (r LeaseReason) String() string {
	switch r {
	case LeaseMaxLease:
		return "max_lease"
	case LeaseMaxHold:
		return "max_hold"
	case LeaseNotHeld:
		return "not_held"
	case LeaseReplaced:
		return "replaced"
	case LeaseDeleted:
		return "deleted"
	default:
		return "none"
	}
}

// Usage is the state of a semaphore's permits.
type Usage struct {
	Capacity  int64
	InUse     int64 // can exceed Capacity after a Resize
	Available int64 // neither in use nor quarantined
}

// CapacitySource says who sets the capacity of a semaphore. See Acquire.Capacity.
type CapacitySource uint8

// The sources of a capacity.
const (
	CapacityFromOperator CapacitySource = iota // a Create, a Resize, a Template, or the adoption of keys in Redis
	CapacityFromClients                        // Acquire.Capacity
)

// String returns the name of the source on the wire.
func (s CapacitySource) String() string {
	if s == CapacityFromClients {
		return "clients"
	}
	return "operator"
}

// UnknownAge stands for an age that the backend cannot tell. It is -1 on the wire. Redis mode reports it if it would have
// to read too many waiters with a priority.
const UnknownAge = -time.Millisecond

// Info describes a semaphore.
type Info struct {
	Name string
	Usage
	CapacitySource  CapacitySource
	Excess          int64 // permits in use beyond the capacity, after a Resize down
	Quarantined     int64 // permits out of circulation after their lease expired
	Missing         int64 // permits that are neither free nor held (Redis mode)
	Surplus         int64 // free and held permits beyond the capacity (Redis mode)
	FencingRows     int64 // slots for which a guarded resource must store a token: max(capacity, highest slot in use + 1)
	Holders         int64
	Waiters         int64
	LostNodeWaiters int64            // waiters that came through a node with which the leader has lost contact
	OldestWait      time.Duration    // how long the oldest waiter has waited, or UnknownAge; 0 if the queue is empty
	NextExpiry      OptionalDuration // until the next lease expires, if any does
	NextStart       time.Duration    // until the pause, the rate and the budget allow a grant; 0 if they do now
	Paused          time.Duration    // until the pause ends; 0 if there is none
	WaitReason      WaitReason       // why the waiters wait; WaitNone if there are none
	BudgetAvailable int64            // tokens in the budget: negative in debt, 0 without a budget
	Groups          int64            // number of groups that a Groups request would list; 0 in Redis mode
	LastToken       int64            // of the latest grant
	MinToken        int64            // all later fencing tokens are greater; at least LastToken, and at least every Create.MinToken
	Revision        int64            // identifies the latest change of a setting or a pause; never repeats, and is never 0
	Settings        Settings
	Counters        Counters

	// WaitsEnded counts the waits in Counters.WaitTotal. Only Redis mode and fsm.State.Peek set it. It can start again at 0.
	WaitsEnded int64 `msg:"-"`
}

// WaitReason says what keeps a request from being granted. Of the rates and budgets, only the one that lasts longest
// counts. If several reasons remain, the order is: a pause, the group's limit, the group's rate or budget, the capacity,
// and the semaphore's rate or budget.
type WaitReason uint8

// The reasons to wait.
const (
	WaitNone        WaitReason = iota // nobody waits
	WaitCapacity                      // too few permits are free
	WaitGroupLimit                    // the group holds as many permits as it may
	WaitGroupRate                     // the group's own rate, or its GroupRate
	WaitGroupBudget                   // the group's own budget, or its GroupBudget
	WaitRate                          // the rate that all groups share
	WaitBudget                        // the budget that all groups share
	WaitPause
)

// String returns the name of the reason on the wire.
func (r WaitReason) String() string {
	switch r {
	case WaitCapacity:
		return "capacity"
	case WaitGroupLimit:
		return "group_limit"
	case WaitGroupRate:
		return "group_rate"
	case WaitGroupBudget:
		return "group_budget"
	case WaitRate:
		return "rate"
	case WaitBudget:
		return "budget"
	case WaitPause:
		return "pause"
	default:
		return "none"
	}
}

// Counters count what happened to a semaphore since it was created.
type Counters struct {
	GrantsImmediate int64         // grants without waiting
	GrantsWaited    int64         // grants to waiters
	Refused         int64         // requests without WAIT that got no permit
	WaitTimeouts    int64         // waits that reached their time limit
	WaitTotal       time.Duration // time spent in the queue, with or without a grant
	Releases        int64
	Renewals        int64
	Expirations     int64         // leases that ended while held
	Reconciled      int64         // permits replenished by Reconcile
	HeldTotal       time.Duration // time for which the grants that have ended were held
	CostTotal       int64         // costs of the grants that were under a budget, after settlement; a refund lowers it
}

// HolderRow is one live grant in a listing.
type HolderRow struct {
	Holder    string
	Token     int64
	Slot      int64
	Permits   int64
	Remaining time.Duration // until the lease expires, or Persist
	Held      time.Duration // since the grant; unknown, and 0, if Token is 0, as for a raw client in Redis mode
	Label     string
	Group     string
	Cost      int64   // the estimate
	Slots     []Range // as in Grant; nil without Holders.WithSlots
}

// WaiterRow is one waiter in a listing.
type WaiterRow struct {
	Holder    string
	Permits   int64
	Waited    time.Duration
	Remaining time.Duration // until the wait ends
	Label     string
	Group     string
	Priority  time.Duration
	Cost      int64 // the estimate
}

// NoLimit is the limit of a group that only the capacity restricts.
const NoLimit = -1

// GroupRow is one group in a listing.
type GroupRow struct {
	Group   string
	InUse   int64 // permits, including quarantined ones
	Waiters int64
	Limit   int64 // or NoLimit
	Weight  int64

	// These are the values in the group's override. If one is unset, Limit, Rate or Budget is the semaphore's default for
	// groups.
	OwnLimit  OptionalInt
	OwnRate   OptionalRate
	OwnBudget OptionalRate

	WaitReason WaitReason // why the group's waiters wait, which may be a limit of the semaphore

	// The remaining fields are as in Info, but describe only the pause, rate and budget of the group.
	Paused          time.Duration
	NextStart       time.Duration
	Rate            OptionalRate
	Budget          OptionalRate
	BudgetAvailable int64
}

// HolderPage is a page of grants. Next is the cursor of the next page, or 0 at the end.
type HolderPage struct {
	Next uint64
	Rows []HolderRow
	// Unordered means that the listing is not sorted by fencing token. Redis mode sets it for large semaphores.
	Unordered bool `msg:"-"`
}

// WaiterPage is a page of waiters. Next is as in HolderPage.
type WaiterPage struct {
	Next uint64
	Rows []WaiterRow
}

// GroupPage is a page of groups. Next is as in HolderPage.
type GroupPage struct {
	Next uint64
	Rows []GroupRow
}

// KeyPage is a page of semaphore keys. Next is as in HolderPage.
type KeyPage struct {
	Next uint64
	Keys []string
}
