package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// Option configures one call to Acquire or Do.
type Option func(*request)

// Capacity limits the permits in use to n while this caller holds one, and creates the semaphore if it does not exist.
// If callers disagree, the lowest number among the holders applies. A capacity that an operator has set, as with
// [Client.Resize], overrules them all.
func Capacity(n int64) Option { return func(r *request) { r.capacity = &n } }

// Permits acquires n permits at once, all or nothing. The default is 1.
func Permits(n int64) Option { return func(r *request) { r.permits = n } }

// Cost estimates what the work takes from the budgets of the semaphore and the group, such as the tokens of a call to
// a language model. State the real cost with [Permit.Settle]. The default and the minimum are 1.
//
// Without a budget, the cost has no effect. If it exceeds the Amount of a budget, Acquire returns ErrTooMany.
// Unstable: it may change in any release.
func Cost(n int64) Option { return func(r *request) { r.cost = &n } }

// Wait limits the time in the queue. After d, Acquire returns ErrNoPermit. Wait(0) tries once.
// By default, Acquire waits until its context ends.
//
// If no server is reachable, Acquire can take up to Config.RetryTimeout longer than d.
func Wait(d time.Duration) Option { return func(r *request) { r.timeout = d } }

// WaitThroughOutage keeps retrying during an outage for as long as [Wait] allows, and not only for Config.RetryTimeout.
// Unlike a second call of Acquire, the retries keep the holder ID, and so any position or grant that the server still has.
//
// A misspelled address looks like an outage too. Call [Client.Ready] first to rule that out.
func WaitThroughOutage() Option { return func(r *request) { r.throughOutage = true } }

// Group names the tenant of the request. Each group has its own queue, and gets a fair share of the
// permits. The default is the group "". Other groups require cluster mode.
func Group(name string) Option { return func(r *request) { r.group = name } }

// Priority queues the request within its group as if it had arrived d earlier. The maximum is 24 hours.
func Priority(d time.Duration) Option { return func(r *request) { r.priority = d } }

// MaxWaiters makes Acquire return ErrQueueFull if its group already has n waiters. It cannot raise the
// limit of the semaphore, and 0 has no effect.
func MaxWaiters(n int64) Option { return func(r *request) { r.maxWaiters = n } }

// Lease sets how long the permit stays held if this process crashes. The minimum is MinLease.
// With Forever, the permit never expires. The default comes from the semaphore or the server.
func Lease(d time.Duration) Option {
	return func(r *request) {
		r.lease = d
		r.hasLease = true
	}
}

// Holder sets the holder ID, which is random by default. Callers that use the same ID share one
// permit, unless they pass Exclusive or Takeover.
func Holder(id string) Option {
	return func(r *request) {
		r.holder = id
		r.customHolder = true
	}
}

// HolderPrefix replaces the "HOST-PID-" at the start of the random holder ID. "semctl release --host" then no longer finds
// the holder. It has no effect with Holder.
func HolderPrefix(prefix string) Option { return func(r *request) { r.holderPrefix = prefix } }

// Exclusive makes Acquire return ErrHolderInUse if another holder or waiter has the same Holder.
// It has no effect without Holder, or with Takeover.
func Exclusive() Option { return func(r *request) { r.exclusive = true } }

// Takeover takes the permit from a process that holds it under the same Holder. That process loses the
// permit, and this one gets it with a new fencing token and lease. It is the FRESH option of SEM.ACQUIRE.
//
// If Acquire fails or is canceled, it does not release a permit that it may have got, because the other process
// may still be working. That permit stays held until its lease ends.
func Takeover() Option { return func(r *request) { r.takeover = true } }

// Inside names the permit of an enclosing block whose work needs this permit too. The wait ends with outer's context.
// If no request inside outer starts its work, outer costs nothing, unless it is settled.
func Inside(outer *Permit) Option { return func(r *request) { r.outer = outer.state } }

// Label describes the request in lists of holders and waiters.
func Label(text string) Option { return func(r *request) { r.label = text } }

// OnWait calls f after Acquire has waited for 300 ms, and then about once per second. Use it to
// report progress with [Client.Position]. Calls are skipped while the client is disconnected.
//
// f runs on the goroutine of Acquire, and must not call Close. It must return when its ctx ends, which
// happens after one second or when the wait is over.
func OnWait(f func(ctx context.Context, holder string)) Option {
	return func(r *request) { r.onWait = f }
}

// FailOpen lets work proceed during an outage. Instead of ErrUnavailable, Acquire returns a placeholder permit
// whose Held method reports false. Work that is already running continues too: if its lease runs out during an
// outage, the permit is lost, but the permit's context is not canceled.
//
// A wrong password, a wrong certificate and a server at --max-clients are not outages. Acquire returns
// those errors as usual, so that they cannot silently turn the semaphore off.
func FailOpen() Option { return func(r *request) { r.failOpen = true } }

// FailOpenLimit lets at most n jobs run without a permit, counted per Client and semaphore. Further requests
// keep retrying until a job ends or a server is back. If a request reaches the limit of its Wait first, it
// returns ErrUnavailable. FailOpenLimit requires FailOpen. By default, there is no limit.
func FailOpenLimit(n int) Option { return func(r *request) { r.failOpenLimit = &n } }

// FailOpenDelay delays each start without a permit by a random time of up to d, even beyond Wait, so
// that many processes do not start at once. If a server is back meanwhile, the request queues as usual.
// It requires FailOpen.
func FailOpenDelay(d time.Duration) Option { return func(r *request) { r.failOpenDelay = d } }

// Demand is what a request asks of a semaphore.
// Unstable: it may change in any release.
type Demand struct {
	Group    string
	Permits  int64
	Cost     int64
	Capacity int64 // 0 if the semaphore must exist
}

// DemandOf returns the demand of a request with these options. It is for code that passes on the options of others.
// Unstable: it may change in any release.
func DemandOf(options ...Option) Demand {
	r := request{permits: 1}
	r.apply(options)

	demand := Demand{Group: r.group, Permits: r.permits, Cost: 1}
	if r.cost != nil {
		demand.Cost = *r.cost
	}
	if r.capacity != nil {
		demand.Capacity = *r.capacity
	}
	return demand
}

// request holds the validated arguments of Acquire. It does not change after newRequest.
type request struct {
	name       string // the semaphore's name
	permits    int64
	cost       *int64        // nil for the default
	capacity   *int64        // nil if the semaphore must exist
	timeout    time.Duration // the longest time in the queue, or Forever
	lease      time.Duration // 0 for the default
	hasLease   bool          // Lease was passed, so a lease of 0 is an error and not the default
	label      string
	group      string
	priority   time.Duration
	maxWaiters int64                                    // 0 for the semaphore's limit
	onWait     func(ctx context.Context, holder string) // may be nil

	outer *permitState // see Inside; may be nil

	holder       string
	holderPrefix string // used only for a random holder ID
	customHolder bool   // the caller chose the holder ID, so other processes may use it too
	exclusive    bool   // Invariant: implies customHolder, and excludes takeover.
	takeover     bool   // Invariant: implies customHolder.

	// owner is a random ID by which the server distinguishes our retries from other processes with the same
	// holder ID. It is empty unless exclusive or takeover is set.
	owner string

	throughOutage bool
	failOpen      bool
	failOpenLimit *int // nil for no limit
	failOpenDelay time.Duration
}

// defaultHolderPrefix names this machine and process, so that an operator can find the holder.
var defaultHolderPrefix = sync.OnceValue(func() string { //nolint:gochecknoglobals // never changes
	host, _ := os.Hostname() // empty after an error
	return fmt.Sprintf("%s-%d-", cmp.Or(host, "unknown"), os.Getpid())
})

func newRequest(name string, options []Option) (*request, error) {
	r := &request{name: name, permits: 1, timeout: Forever, holderPrefix: defaultHolderPrefix()}
	r.apply(options)
	if !r.customHolder {
		r.holder = r.holderPrefix + rand.Text()
	}
	if err := r.validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}

	// Exclusive has no effect in two cases. No other process can have our random ID, and a takeover expects that
	// another process uses the ID.
	if !r.customHolder || r.takeover {
		r.exclusive = false
	}
	if r.exclusive || r.takeover {
		r.owner = rand.Text()
	}
	return r, nil
}

func (r *request) apply(options []Option) {
	for _, option := range options {
		if option != nil {
			option(r)
		}
	}
}

// mayShareHolder reports whether another process may use the same holder ID without the server telling the two
// apart. A grant or a queue entry under that ID is then not necessarily ours.
func (r *request) mayShareHolder() bool { return r.customHolder && r.owner == "" }

// isOnlyUser reports whether no other process can have worked under the grant of this request. If our own work does
// not start, such a grant has cost nothing.
func (r *request) isOnlyUser() bool { return !r.mayShareHolder() && !r.takeover }

func (r *request) validate() error {
	switch {
	case r.name == "" || len(r.name) > semaphore.MaxName:
		return fmt.Errorf("semaphore name must be 1 to %d bytes, not %d", semaphore.MaxName, len(r.name))
	case r.holder == "" || len(r.holder) > semaphore.MaxName:
		return fmt.Errorf("holder ID must be 1 to %d bytes, not %d", semaphore.MaxName, len(r.holder))
	case len(r.label) > semaphore.MaxName:
		return fmt.Errorf("label must be at most %d bytes, not %d", semaphore.MaxName, len(r.label))
	case r.permits < 1 || r.permits > semaphore.MaxCapacity:
		return fmt.Errorf("permits must be 1 to %d, not %d", int64(semaphore.MaxCapacity), r.permits)
	case r.cost != nil && *r.cost < 1:
		return fmt.Errorf("cost must be at least 1, not %d", *r.cost)
	case r.capacity != nil && (*r.capacity < 1 || *r.capacity > semaphore.MaxCapacity):
		return fmt.Errorf("capacity must be 1 to %d, not %d", int64(semaphore.MaxCapacity), *r.capacity)
	case len(r.group) > semaphore.MaxName:
		return fmt.Errorf("group must be at most %d bytes, not %d", semaphore.MaxName, len(r.group))
	case r.priority < 0 || r.priority > semaphore.MaxPriority:
		return fmt.Errorf("priority must be 0 to %v, not %v", semaphore.MaxPriority, r.priority)
	case r.maxWaiters < 0:
		return errors.New("max waiters must not be negative")
	case r.timeout < 0:
		return errors.New("wait must not be negative")
	case r.hasLease && r.lease < MinLease:
		return fmt.Errorf("lease must be at least %v, not %v", MinLease, r.lease)
	case r.takeover && !r.customHolder:
		return errors.New("a takeover requires a holder ID")
	case !r.failOpen && (r.failOpenLimit != nil || r.failOpenDelay != 0):
		return errors.New("FailOpenLimit and FailOpenDelay require FailOpen")
	case r.failOpenLimit != nil && *r.failOpenLimit < 1:
		return fmt.Errorf("the fail-open limit must be at least 1, not %d", *r.failOpenLimit)
	case r.failOpenDelay < 0:
		return errors.New("the fail-open delay must not be negative")
	}
	return nil
}

// args returns the SEM.ACQUIRE command. It omits options that the caller did not set, so that the defaults of
// the semaphore apply. If wait is positive, the server may queue the request. It then delivers the result
// through SEM.POLL, marked with tag.
func (r *request) args(wait time.Duration, tag string) []any {
	args := make([]any, 0, 16) // enough for most requests
	args = append(args, "SEM.ACQUIRE", r.name, "HOLDER", r.holder, "DETAILS")
	args = r.appendOwner(args)
	args = appendLease(args, r.lease)
	if r.permits > 1 {
		args = append(args, "PERMITS", r.permits)
	}
	if wait > 0 {
		args = append(args, "WAIT", millis(wait), "ASYNC", tag)
	}
	args = appendInt(args, "CAPACITY", r.capacity)
	args = appendInt(args, "COST", r.cost)
	if r.label != "" {
		args = append(args, "LABEL", r.label)
	}
	if r.takeover {
		args = append(args, "FRESH")
	}
	if r.group != "" {
		args = append(args, "GROUP", r.group)
	}
	if r.priority > 0 {
		args = append(args, "PRIORITY", millis(r.priority))
	}
	if r.maxWaiters > 0 {
		args = append(args, "MAXWAITERS", r.maxWaiters)
	}
	return args
}

func (r *request) appendOwner(args []any) []any {
	if r.owner == "" {
		return args
	}
	return append(args, "OWNER", r.owner)
}

// appendLease appends the option for a lease. 0 leaves the choice to the server.
func appendLease(args []any, lease time.Duration) []any {
	switch lease {
	case 0:
		return args
	case Forever:
		return append(args, "PERSIST")
	}
	return append(args, "LEASE", millis(lease))
}

// millis rounds d up to whole milliseconds.
func millis(d time.Duration) int64 {
	if d%time.Millisecond > 0 {
		return d.Milliseconds() + 1
	}
	return d.Milliseconds()
}
