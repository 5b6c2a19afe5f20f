package semaphore

import "time"

// Persist is the lease of a grant that never expires.
const Persist time.Duration = -1

// Request is one of the request types of this package.
type Request interface {
	// Semaphore returns the key of the request, or "" if it has none.
	Semaphore() string
}

// Create creates a semaphore, or confirms that it exists with the given settings. It settles the capacity of a
// semaphore that an Acquire created, and replaces its default IDLE with the given one, or with none.
type Create struct {
	Key      string
	Capacity int64
	Settings Settings
	MinToken int64 // later tokens exceed this; 0: no minimum
	IfAbsent bool  // accept an existing semaphore regardless of its settings
}

// Acquire asks for permits.
type Acquire struct {
	Key             string
	Holder          string
	GeneratedHolder bool          // the server generated Holder, so no client knows it yet
	Permits         int64         // 1 or more
	Lease           time.Duration // 0: the semaphore's own or the default; Persist: never expires
	Wait            time.Duration // counted from the call of Backend.Do; 0: do not wait
	Async           bool          // the client's connection is not blocked while the request waits
	Create          bool          // create the semaphore with Capacity if it does not exist
	// Capacity is used only with Create. It is provisional until a Create or Resize settles it. Until then, an
	// Acquire with a smaller Capacity gets CapacityConflict, unless its holder already holds, waits or is absent.
	Capacity int64
	// DefaultCapacity is set if Capacity comes from the server's --default-capacity. Such a request never gets
	// CapacityConflict. A semaphore that it creates has a settled capacity, but still has Limits.DefaultIdle.
	DefaultCapacity bool

	Label    string // shown in listings: the client's LABEL, or its name and address
	NewToken bool   // reissue an existing grant with a new token and lease (FRESH)
	// Owner distinguishes a retry from the request of another process that uses the same Holder.
	//
	// A wait or grant stores the Owner of the request that created, superseded or reissued it. No reply reveals it.
	// A later request gets ErrHolderInUse if its Owner is set and differs from the stored one, unless it has NewToken.
	Owner string

	Group      string        // "" is a group like any other
	Priority   time.Duration // head start within the group, up to MaxPriority
	MaxWaiters int64         // do not wait if the group already has this many waiters; 0: only the other limits apply
}

// Release releases a holder's permits.
type Release struct {
	Key    string
	Holder string
	Token  int64  // 0 matches any token
	Owner  string // "" matches any owner
}

// Renew sets the lease of a grant, counted from now.
type Renew struct {
	Key    string
	Holder string
	Lease  time.Duration // 0: the previous length; Persist: never expires
	Token  int64         // 0 matches any token
}

// Cancel removes a holder's request from the wait queue. That request gets a nil reply. For an absent holder
// (see Waiting.HangUp), Cancel drops the position and answers 0.
type Cancel struct {
	Key    string
	Holder string
	Owner  string // "" matches any owner
}

// Position asks for a waiter's rank in the queue of its group, starting at 1. An unknown semaphore counts as an empty queue.
type Position struct {
	Key    string
	Holder string
}

// Check asks whether the grant with this token is still held.
type Check struct {
	Key    string
	Holder string
	Token  int64
}

// Reconcile restores permits that were lost, which can happen in Redis mode.
type Reconcile struct {
	Key string
	// Adopt takes over, with Capacity, permits that clients created directly in Redis.
	Adopt    bool
	Capacity int64
}

// Resize changes the capacity, and the settings that are given. Like Create, it settles the capacity and drops
// the default IDLE. An IDLE from an earlier Create or Resize stays.
type Resize struct {
	Key      string
	Capacity int64
	Settings Settings
}

// SetGroup overrides the limit or the weight of one group (SEM.GROUP). An unset field keeps its current value.
// Like Create, it settles the capacity and drops the default IDLE.
type SetGroup struct {
	Key    string
	Group  string
	Reset  bool        // first remove the existing override
	Limit  OptionalInt // replaces Settings.GroupLimit; 0 pauses the group
	Weight OptionalInt // 1 … MaxWeight
}

// Pause stops all grants for a while and keeps the queue. It never shortens a pause, except that 0 ends it.
type Pause struct {
	Key      string
	Duration time.Duration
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
}

// Waiters lists the waiters of all groups by arrival time minus priority, which is the order within each group.
type Waiters struct {
	Key    string
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
}

// Groups lists the groups that hold permits, wait, or have an override. One that exists throughout is seen exactly once.
type Groups struct {
	Key    string
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
}

// Scan lists the names of all semaphores. One that exists throughout is seen exactly once.
type Scan struct {
	Cursor uint64 // 0 for the first page
	Count  int    // 1 … MaxCount
}

// Delete removes a semaphore. Its waiters are answered ErrNoSemaphore.
type Delete struct {
	Key   string
	Force bool // delete even if permits are held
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
