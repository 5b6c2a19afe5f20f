package semaphore

import "time"

// Persist is the lease of a grant that never expires.
const Persist time.Duration = -1

// Request is one of the request types of this package.
type Request interface {
	// Semaphore returns the key of the request, or "" if it has none.
	Semaphore() string
}

// Create creates a semaphore, or succeeds if it already exists with the given capacity and settings.
//
// If the semaphore is implicit, Create confirms it: Settings.Idle replaces Limits.DefaultIdle. If Settings.Idle is
// unset, the semaphore is then kept forever. If clients have set the same capacity, it is an operator's from now on.
type Create struct {
	Key      string
	Capacity int64
	Settings Settings
	MinToken int64  // all later fencing tokens are greater than MinToken; 0: no minimum
	IfAbsent bool   // accept an existing semaphore regardless of its settings
	User     string // the sender, for Change.User
}

// Acquire asks for permits.
type Acquire struct {
	Key             string
	Holder          string
	GeneratedHolder bool          // the server generated Holder, so no client knows it yet
	Permits         int64         // 1 or more
	Lease           time.Duration // 0: Settings.Lease, or else Limits.DefaultLease; Persist: never expires
	Wait            time.Duration // counted from the call of Backend.Do; 0: do not wait
	Async           bool          // the client's connection is not blocked while the request waits
	Create          bool          // the request has a Capacity, and so creates the semaphore if it does not exist

	// Capacity is the most permits that this holder is willing to have in use, its own included. It is 1 or more, and is
	// used only if the field Create is set.
	//
	// If an operator has set the capacity (see CapacitySource), that number wins. Otherwise a request is granted only
	// while the permits in use stay within its own Capacity and that of every current holder. So a lower number applies
	// when its request is next in the queue, and a higher one when the last holder of the old one has left. If neither
	// the request nor a holder has a number, that of the latest grant applies.
	//
	// A grant keeps its number until it ends, even if it is replayed or reissued. A permit in quarantine has none.
	Capacity int64
	// Template gives a semaphore that this request creates its settings, in the same step. If it has a capacity, the
	// request creates the semaphore even without Create. It has no effect if the semaphore exists. It may be nil.
	Template *Template `msg:"-"`

	Label    string // shown in listings: the client's LABEL, or its name and address
	NewToken bool   // reissue an existing grant with a new fencing token and lease, but the same age (FRESH)
	// Owner distinguishes a retry from the request of another process that uses the same Holder.
	//
	// A wait or grant stores the Owner of the request that created it, or that last replaced it. No reply reveals the
	// stored Owner. A later Acquire with a different, non-empty Owner gets ErrHolderInUse, unless it sets NewToken.
	// One with the same, non-empty Owner gets a replay of the grant, even if it sets NewToken.
	Owner string

	Group      string        // "" is a group like any other
	Priority   time.Duration // queue the request as if it had arrived this much earlier; up to MaxPriority
	MaxWaiters int64         // do not wait if the group already has this many waiters; 0: only the other limits apply

	// Cost is the estimate that the grant takes from the budgets of the semaphore and of the group. 0 means 1.
	Cost int64
}

// MayCreate reports whether the request creates its semaphore if that does not exist.
func (r Acquire) MayCreate() bool { return r.Create || r.HasTemplateCapacity() }

// HasTemplateCapacity reports whether the request has a template with a capacity. Create and Capacity then play no
// part in creating the semaphore.
func (r Acquire) HasTemplateCapacity() bool { return r.Template != nil && r.Template.Capacity.Set }

// Release releases a holder's permits.
type Release struct {
	Key    string
	Holder string
	Token  int64  // 0 matches any fencing token
	Owner  string // "" matches any owner
	// Force declares that the sender is not the holder, but for example an operator. It only marks the release for the
	// event log. Token and Owner still have to match.
	Force bool
	User  string // the sender, for Change.User; only with Force
	// Cost is what the holder really used, 0 or more. The budgets are charged or refunded the difference from
	// Acquire.Cost. If it is unset, the estimate stands.
	Cost OptionalInt

	OnlyGroups GroupPatterns
}

// Renew sets the lease of a grant, counted from now. The grant ends no earlier than before, unless Lease asks for that, or
// the lease was Persist. So after MAXLEASE or MAXHOLD was lowered, the grant may last longer than the reply says, even
// if that is 0.
type Renew struct {
	Key    string
	Holder string
	Lease  time.Duration // 0: the length that was last requested, up to MAXLEASE; Persist: never expires
	Token  int64         // 0 matches any fencing token

	OnlyGroups GroupPatterns
}

// Cancel removes a holder's request from the wait queue. That request gets a nil reply. For an absent holder
// (see Waiting.HangUp), Cancel drops the position and answers 0.
type Cancel struct {
	Key    string
	Holder string
	Owner  string // "" matches any owner

	OnlyGroups GroupPatterns
}

// Position asks for a waiter's rank in the queue of its group, starting at 1. An unknown semaphore counts as an empty queue.
type Position struct {
	Key    string
	Holder string

	OnlyGroups GroupPatterns
}

// Check asks whether the grant with this fencing token is still held.
type Check struct {
	Key    string
	Holder string
	Token  int64

	OnlyGroups GroupPatterns
}

// Reconcile replenishes permits that were lost, which can happen in Redis mode.
type Reconcile struct {
	Key string
	// Adopt turns permits that clients have created directly in Redis into a semaphore with the given Capacity.
	Adopt    bool
	Capacity int64
}

// Resize changes the capacity and the settings that are given. Like Create, it confirms an implicit semaphore, which
// removes the default IDLE. An IDLE that an earlier Create or Resize has set stays in force.
type Resize struct {
	Key      string
	Capacity OptionalInt // if set, the capacity is an operator's from now on
	Settings Settings
	User     string // the sender, for Change.User

	// Reset undoes an operator's capacity. Capacity is then that of the semaphore's template. If it is unset, the clients set
	// the capacity again, and the present number stays until one of them has stated another. In Redis mode, the grants from
	// before count as having stated none. Without Settings, a Reset does not confirm an implicit semaphore.
	Reset bool

	// Template, if not nil, first creates a missing semaphore, as with an Acquire. It or the request must have a capacity,
	// and IfRevision must be 0.
	Template *Template

	// IfRevision makes the request fail with ErrRevision unless it is the semaphore's Info.Revision. 0 matches any
	// revision. The request raises the revision even if it changes no value, so a copy of it that arrives later fails.
	IfRevision int64
}

// SetGroup overrides the settings of one group (SEM.GROUP). An unset field keeps its current value.
// Like Create, it confirms an implicit semaphore, which removes the default IDLE. It does not set the capacity.
type SetGroup struct {
	Key    string
	Group  string
	Reset  bool         // first remove the existing override
	Limit  OptionalInt  // replaces Settings.GroupLimit; 0 pauses the group
	Weight OptionalInt  // 1 … MaxWeight
	Rate   OptionalRate // replaces Settings.GroupRate, and applies in addition to Settings.Rate
	Budget OptionalRate // replaces Settings.GroupBudget, and applies in addition to Settings.Budget
	User   string       // the sender, for Change.User

	IfRevision int64     // as in Resize
	Template   *Template // as in Resize

	// Chained also accepts a revision that only SetGroup requests with the same IfRevision have raised, directly before this
	// one and in the same atomic batch. So one revision guards a pipeline of changes, and a later copy of it still fails.
	// Its first request must not be Chained: that ends the previous chain, even if it is rejected.
	// The sender cannot rely on that, because a pipeline can be split. It repeats the rest with the new revision.
	Chained bool
}

// CheckRanges returns an error for the first value that is negative or too large.
func (r SetGroup) CheckRanges() *Error {
	if !r.Limit.inRange() {
		return OutOfRange("LIMIT")
	}
	if r.Weight.Set && (r.Weight.Value < 1 || r.Weight.Value > MaxWeight) {
		return OutOfRange("WEIGHT")
	}

	r = r.FillBursts(OptionalRate{}, OptionalRate{})
	if !r.Rate.inRange() {
		return OutOfRange("RATE")
	}
	if !r.Budget.inRange() {
		return OutOfRange("BUDGET")
	}
	return nil
}

// FillBursts is like Settings.FillBursts. rate and budget are those that the group has of its own.
func (r SetGroup) FillBursts(rate, budget OptionalRate) SetGroup {
	r.Rate = r.Rate.fillBurst(rate, NewRate)
	r.Budget = r.Budget.fillBurst(budget, NewGroupBudget)
	return r
}

// Pause stops all grants for Duration. Waiters stay in the queue. If a longer pause is in force, it continues. A
// Duration of 0 ends the pause.
type Pause struct {
	Key      string
	Duration time.Duration
	Group    string
	HasGroup bool   // pause only Group, which may be ""
	User     string // the sender, for Change.User

	// IfRevision is as in Resize, and is set only if Duration is 0. Other pauses raise the revision only if they begin
	// or grow.
	IfRevision int64

	Template *Template // as in Resize
}

// Inspect asks for the Info of a semaphore (SEM.INFO).
type Inspect struct {
	Key string
}

// Holders lists live grants, in an order that is stable while they last.
type Holders struct {
	Key    string
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
	// WithSlots asks for HolderRow.Slots. A page of grants with many slots may then have fewer than Count rows.
	WithSlots bool
	// Holder, if not empty, is the only holder of interest. A backend skips the grants of others as far as it can, so the
	// caller must still filter the rows and follow the cursor. It is not part of a log entry.
	Holder string `msg:"-"`
}

// Waiters lists the waiters of all groups by arrival time minus priority, which is the order within each group.
type Waiters struct {
	Key    string
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
}

// Groups lists the groups that hold permits, wait, are paused or have an override. A group that exists from the first
// page to the last is listed exactly once.
type Groups struct {
	Key    string
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount

	Group    string
	HasGroup bool // list only Group, which may be ""; Cursor is then 0, and Count is 1
}

// Scan lists the keys of all semaphores. A semaphore that exists from the first page to the last is listed exactly
// once.
type Scan struct {
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
}

// Delete removes a semaphore. Its waiters are answered ErrNoSemaphore.
type Delete struct {
	Key   string
	Force bool   // delete even if permits are held
	User  string // the sender, for Change.User
}

// Semaphore returns the key.
func (r Create) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Acquire) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Release) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Renew) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Cancel) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Position) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Check) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Reconcile) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Resize) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Inspect) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Holders) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Waiters) Semaphore() string { return r.Key }

// Semaphore returns "": a scan is about all semaphores.
func (r Scan) Semaphore() string { return "" }

// Semaphore returns the key.
func (r Delete) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r SetGroup) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Pause) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Groups) Semaphore() string { return r.Key }
