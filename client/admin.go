package client

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// Settings are the optional settings of a semaphore. Nil fields are not sent, and a pointer to zero switches a
// setting off. Durations are rounded up to whole milliseconds.
type Settings struct {
	Lease      *time.Duration // default lease
	MaxLease   *time.Duration // longest lease that a client may request
	MaxHold    *time.Duration // age at which a grant ends, even if it is renewed
	Quarantine *time.Duration // how long an expired permit stays unavailable
	Idle       *time.Duration // how long an unused semaphore is kept

	GroupLimit *int64 // permits that one group can hold; requires cluster mode
	MaxWaiters *int64 // waiters per group
	Rate       *Rate  // each grant takes one token
	Budget     *Rate  // each grant takes as many tokens as its [Cost]; unstable

	// Each group has a bucket of its own with these settings, unless it overrides them. They require cluster mode.
	GroupRate   *Rate
	GroupBudget *Rate // unstable
}

// Rate is a token bucket that gains Amount tokens evenly over Period. It serves as a rate or as a budget.
type Rate struct {
	Amount int64
	Period time.Duration

	// Burst is the most tokens that the bucket holds. The default is 1 for a rate, a twentieth of Amount for the
	// budget of a semaphore, and Amount for that of a group. 0 selects it, unless the bucket already has another burst.
	Burst int64
}

// AppendArgs appends the options of SEM.RESIZE to a command, as strings and integers. See [Client.WithConn].
// Unstable: it may change in any release.
func (s Settings) AppendArgs(args ...any) []any {
	add := func(option string, d *time.Duration) {
		if d != nil {
			args = append(args, option, millis(*d))
		}
	}
	add("LEASE", s.Lease)
	add("MAXLEASE", s.MaxLease)
	add("MAXHOLD", s.MaxHold)
	add("QUARANTINE", s.Quarantine)
	add("IDLE", s.Idle)
	args = appendInt(args, "GROUPLIMIT", s.GroupLimit)
	args = appendInt(args, "MAXWAITERS", s.MaxWaiters)
	args = appendRate(args, "RATE", s.Rate)
	args = appendRate(args, "BUDGET", s.Budget)
	args = appendRate(args, "GROUPRATE", s.GroupRate)
	return appendRate(args, "GROUPBUDGET", s.GroupBudget)
}

func appendRate(args []any, option string, rate *Rate) []any {
	if rate == nil {
		return args
	}
	args = append(args, option, rate.Amount, millis(rate.Period))
	if rate.Burst != 0 {
		args = append(args, "BURST", rate.Burst)
	}
	return args
}

func appendInt(args []any, option string, n *int64) []any {
	if n == nil {
		return args
	}
	return append(args, option, *n)
}

// CreateOptions are the optional arguments of Create.
type CreateOptions struct {
	Settings
	MinToken int64 // if not zero, all future fencing tokens are greater than this
	IfAbsent bool  // accept an existing semaphore regardless of its settings
}

// AppendArgs is like [Settings.AppendArgs], for SEM.CREATE.
// Unstable: it may change in any release.
func (o CreateOptions) AppendArgs(args ...any) []any {
	args = o.Settings.AppendArgs(args...)
	if o.MinToken != 0 {
		args = append(args, "MINTOKEN", o.MinToken)
	}
	if o.IfAbsent {
		args = append(args, "IFABSENT")
	}
	return args
}

// Create creates a semaphore. It returns ErrConflict if one exists with different settings.
func (c *Client) Create(ctx context.Context, name string, capacity int64, options CreateOptions) error {
	_, err := query[string](ctx, c, idempotent, options.AppendArgs("SEM.CREATE", name, capacity)...)
	return err
}

// Usage counts the permits of a semaphore.
type Usage struct {
	Capacity  int64
	InUse     int64
	Available int64
}

// Special capacities for Resize.
const (
	// KeepCapacity changes only settings.
	KeepCapacity = -1
	// ResetCapacity undoes an operator's capacity. That of a matching template applies, or else the option [Capacity] counts again.
	ResetCapacity int64 = -1 << 63
)

// Resize changes the capacity and the given settings. It never revokes permits. From then on, the server ignores the
// option [Capacity] for this semaphore, unless capacity is KeepCapacity or ResetCapacity.
//
// It reads the semaphore's revision and names it in the request, so that a delayed copy cannot undo a later change. If
// another change comes in between, it tries again. After Config.RetryTimeout of that, it returns ErrConflict, or
// ErrUncertain if a reply was lost. A user without permission for SEM.INFO names no revision.
func (c *Client) Resize(ctx context.Context, name string, capacity int64, settings Settings) (Usage, error) {
	return revise[Usage](ctx, c, name, resizeArgs(name, capacity, settings))
}

func resizeArgs(name string, capacity int64, settings Settings) []any {
	switch capacity {
	case KeepCapacity:
		return settings.AppendArgs("SEM.RESIZE", name)
	case ResetCapacity:
		return settings.AppendArgs("SEM.RESIZE", name, "RESET")
	default:
		return settings.AppendArgs("SEM.RESIZE", name, capacity)
	}
}

// GroupOverride changes the settings of one group. Nil fields keep their value.
// Unstable: it may change in any release.
type GroupOverride struct {
	Reset  bool   // first remove the previous override
	Limit  *int64 // replaces Settings.GroupLimit; 0 pauses the group
	Weight *int64 // 1 to 100; a group of weight 3 gets the share of three groups

	// These replace Settings.GroupRate and Settings.GroupBudget, and apply in addition to Settings.Rate and
	// Settings.Budget. A pointer to zero returns to the default.
	Rate   *Rate
	Budget *Rate
}

// AppendArgs is like [Settings.AppendArgs], for SEM.GROUP.
// Unstable: it may change in any release.
func (o GroupOverride) AppendArgs(args ...any) []any {
	args = appendInt(args, "LIMIT", o.Limit)
	args = appendInt(args, "WEIGHT", o.Weight)
	args = appendRate(args, "RATE", o.Rate)
	args = appendRate(args, "BUDGET", o.Budget)
	if o.Reset {
		args = append(args, "RESET")
	}
	return args
}

// SetGroup gives a group its own limit, weight, rate or budget. It requires cluster mode.
// It names the revision as [Client.Resize] does.
// Unstable: it may change in any release.
func (c *Client) SetGroup(ctx context.Context, name, group string, override GroupOverride) error {
	_, err := revise[string](ctx, c, name, override.AppendArgs("SEM.GROUP", name, group))
	return err
}

// Pause stops all grants for d, and keeps the queue. It returns the time until the pause ends. It
// never shortens a pause, except that 0 ends it. That call names the revision as [Client.Resize] does.
// Unstable: it may change in any release.
func (c *Client) Pause(ctx context.Context, name string, d time.Duration) (time.Duration, error) {
	return c.pause(ctx, name, d)
}

// PauseGroup is like Pause, but stops only the grants of one group. It requires cluster mode.
// Unstable: it may change in any release.
func (c *Client) PauseGroup(ctx context.Context, name, group string, d time.Duration) (time.Duration, error) {
	return c.pause(ctx, name, d, "GROUP", group)
}

func (c *Client) pause(ctx context.Context, name string, d time.Duration, options ...any) (time.Duration, error) {
	args := append([]any{"SEM.PAUSE", name, millis(d)}, options...)
	if millis(d) == 0 {
		return revise[time.Duration](ctx, c, name, args)
	}

	// The start of a pause names no revision, because many processes send it at once, for example after a 429.
	return query[time.Duration](ctx, c, idempotent, args...)
}

// Delete deletes a semaphore and reports whether it existed. Without force, it returns ErrInUse
// if permits are held. It is not repeated after a lost reply.
func (c *Client) Delete(ctx context.Context, name string, force bool) (bool, error) {
	args := []any{"SEM.DELETE", name}
	if force {
		args = append(args, "FORCE")
	}

	// This can take seconds. On the shared connection, it would delay renewals and make the health check fail.
	var reply any
	err := c.WithConn(ctx, ConnOptions{}, func(conn net.Conn) (err error) {
		reply, err = resp.NewConn(conn).Do(args...)
		if text, failed := reply.(resp.Error); failed {
			return parseError(string(text))
		}
		return err
	})
	if err != nil {
		return false, err
	}

	var existed bool
	err = decode(reply, &existed)
	return existed, err
}

// AnyToken makes Release and Renew apply to the grant that the holder has now, whatever its fencing token.
// It is not zero, so that an unset variable never matches.
const AnyToken int64 = -1 << 63

func appendToken(args []any, token int64) []any {
	if token == AnyToken {
		return args
	}
	return append(args, "TOKEN", token)
}

// Removal is the result of Release.
type Removal int

// The results of Release. After each of them, the grant does not exist, unless the call has also returned an error.
const (
	NotFound     Removal = iota // there was nothing to remove
	Removed                     // this call removed it
	MaybeRemoved                // not found, but an attempt whose reply was lost may have removed it
)

// ReleaseOptions are the optional arguments of Release.
type ReleaseOptions struct {
	// Force says that the grant is taken away from its holder. The server's event log records that as "released by force".
	// The fencing token still has to match.
	Force bool

	// Cost, if not nil, replaces the estimate of the grant, as [Permit.Settle] does. Only the release that removes the grant
	// settles, so a repeated one does not charge or refund twice.
	// Unstable: it may change in any release.
	Cost *int64
}

// Release releases a grant by its holder ID, for example after [Permit.Detach]. If you have the Permit, use
// [Permit.Release].
//
// With AnyToken, Release first looks the fencing token up among the holders, so that a delayed copy of the request cannot release
// a later grant. If the user may not list them, the release names no token, and is not repeated after a lost reply.
func (c *Client) Release(ctx context.Context, name, holder string, token int64, options ReleaseOptions) (Removal, error) {
	if token == AnyToken {
		current, held, err := c.findHolder(ctx, name, holder)
		switch {
		case isDenied(err):
			// The user may release, but not list.
		case errors.Is(err, ErrNoSemaphore):
			return NotFound, nil // as SEM.RELEASE would answer
		case err != nil:
			return NotFound, err
		case !held:
			return NotFound, nil
		case current.Token > 0: // a holder that uses Redis directly has no token
			token = current.Token
		}
	}

	args := []any{"SEM.RELEASE", name, holder}
	if options.Force {
		args = append(args, "FORCE")
	}
	args = appendToken(args, token)
	args = appendInt(args, "COST", options.Cost)

	if token == AnyToken {
		return c.remove(ctx, atMostOnce, args)
	}
	return c.remove(ctx, idempotent, args)
}

// remove runs SEM.RELEASE or SEM.CANCEL.
func (c *Client) remove(ctx context.Context, effect effect, args []any) (Removal, error) {
	result, err := c.failover.exec(ctx, ordinary, effect, args)
	var removed bool
	if err == nil {
		err = decode(result.replies[0], &removed)
	}

	switch {
	case removed:
		return Removed, nil
	case result.uncertain:
		return MaybeRemoved, err
	default:
		return NotFound, err
	}
}

// Cancel removes a waiter from the queue, and reports whether it was there. Its Acquire returns ErrNoPermit.
//
// Cancel is not repeated after a lost reply, because the first copy could still remove a later wait of the same holder.
func (c *Client) Cancel(ctx context.Context, name, holder string) (bool, error) {
	return query[bool](ctx, c, atMostOnce, "SEM.CANCEL", name, holder)
}

// Renewal is the result of Renew.
type Renewal struct {
	Lease  time.Duration // the new lease, Forever, or 0 if the grant is not held
	Reason LeaseReason
}

// Renew restarts the lease of any holder's grant. A lease of 0 repeats the duration that was last requested, and
// Forever disables expiry.
//
// Unless lease is 0, Renew is not repeated after a lost reply, because the first copy could still shorten a later lease.
func (c *Client) Renew(ctx context.Context, name, holder string, token int64, lease time.Duration) (Renewal, error) {
	effect := atMostOnce
	if lease == 0 {
		effect = idempotent
	}
	return query[Renewal](ctx, c, effect, renewArgs(name, holder, token, lease)...)
}

func renewArgs(name, holder string, token int64, lease time.Duration) []any {
	args := appendLease([]any{"SEM.RENEW", name, holder}, lease)
	args = appendToken(args, token)
	return append(args, "DETAILS")
}
