package client

import (
	"context"
	"time"
)

// Settings are the optional settings of a semaphore. Nil fields are not sent.
// Durations are rounded up to whole milliseconds.
type Settings struct {
	Lease      *time.Duration // default lease
	MaxLease   *time.Duration // longest lease that a client may request
	MaxHold    *time.Duration // age at which a grant ends, even if it is renewed
	Quarantine *time.Duration // how long an expired permit stays unavailable
	Idle       *time.Duration // how long an unused semaphore is kept

	// For each of these three limits, a pointer to zero disables it. GroupLimit and Rate require cluster mode.
	GroupLimit *int64 // permits that one group can hold
	MaxWaiters *int64 // waiters per group
	Rate       *Rate
}

// Rate limits how many permits are granted in any period of the given length.
type Rate struct {
	Permits int64
	Period  time.Duration
}

func (s Settings) appendTo(args ...any) []any {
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
	if s.Rate != nil {
		args = append(args, "RATE", s.Rate.Permits, millis(s.Rate.Period))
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

// Create creates a semaphore. It returns ErrConflict if one exists with different settings.
func (c *Client) Create(ctx context.Context, name string, capacity int64, options CreateOptions) error {
	args := options.appendTo("SEM.CREATE", name, capacity)
	if options.MinToken != 0 {
		args = append(args, "MINTOKEN", options.MinToken)
	}
	if options.IfAbsent {
		args = append(args, "IFABSENT")
	}
	_, err := query[string](ctx, c, idempotent, args...)
	return err
}

// Usage counts the permits of a semaphore.
type Usage struct {
	Capacity  int64
	InUse     int64
	Available int64
}

// Resize changes the capacity and the given settings. It never revokes permits.
func (c *Client) Resize(ctx context.Context, name string, capacity int64, settings Settings) (Usage, error) {
	return query[Usage](ctx, c, idempotent, settings.appendTo("SEM.RESIZE", name, capacity)...)
}

// GroupOverride changes the settings of one group. Nil fields keep their value.
type GroupOverride struct {
	Reset  bool   // first remove the previous override
	Limit  *int64 // replaces Settings.GroupLimit; 0 pauses the group
	Weight *int64 // 1 to 100; a group of weight 3 gets the share of three groups
}

// SetGroup overrides the limit or the weight of a group. It requires cluster mode.
func (c *Client) SetGroup(ctx context.Context, name, group string, override GroupOverride) error {
	args := appendInt([]any{"SEM.GROUP", name, group}, "LIMIT", override.Limit)
	args = appendInt(args, "WEIGHT", override.Weight)
	if override.Reset {
		args = append(args, "RESET")
	}
	_, err := query[string](ctx, c, idempotent, args...)
	return err
}

// Pause stops all grants for d, and keeps the queue. It returns the time until the pause ends. It
// never shortens a pause, except that 0 ends it. It requires cluster mode.
func (c *Client) Pause(ctx context.Context, name string, d time.Duration) (time.Duration, error) {
	return query[time.Duration](ctx, c, idempotent, "SEM.PAUSE", name, millis(d))
}

// Reconcile restores permits that are missing from Redis, and returns their number. Permits can go missing only
// in Redis mode, for example if a client that uses Redis directly crashes while it takes one. If capacity is not
// nil, Reconcile also adopts a semaphore that was created directly in Redis.
func (c *Client) Reconcile(ctx context.Context, name string, capacity *int64) (int64, error) {
	args := appendInt([]any{"SEM.RECONCILE", name}, "CAPACITY", capacity)
	return querySlow[int64](ctx, c, idempotent, probeReady, args...)
}

// Delete deletes a semaphore and reports whether it existed. Without force, it returns ErrInUse
// if permits are held. It is not repeated after a lost reply.
func (c *Client) Delete(ctx context.Context, name string, force bool) (bool, error) {
	args := []any{"SEM.DELETE", name}
	if force {
		args = append(args, "FORCE")
	}
	return querySlow[bool](ctx, c, atMostOnce, probeReady, args...)
}

// AnyToken makes Release and Renew match the holder's grant regardless of its token.
// It is not zero, so that an unset variable never matches.
const AnyToken int64 = -1 << 63

func appendToken(args []any, token int64) []any {
	if token == AnyToken {
		return args
	}
	return append(args, "TOKEN", token)
}

// Removal is the result of Release, ForceRelease or Cancel.
type Removal int

// The results of Release and Cancel. After each of them, the grant or waiter does not exist, unless the call has
// also returned an error.
const (
	NotFound     Removal = iota // there was nothing to remove
	Removed                     // this call removed it
	MaybeRemoved                // not found, but an attempt whose reply was lost may have removed it
)

// Release releases a grant on behalf of its holder, for example after [Permit.Detach]. If you have the Permit, use
// [Permit.Release].
func (c *Client) Release(ctx context.Context, name, holder string, token int64) (Removal, error) {
	return c.remove(ctx, appendToken([]any{"SEM.RELEASE", name, holder}, token))
}

// ForceRelease is like Release, but takes the grant away from its holder. The server's event log records that as
// "released by force". The token still has to match.
func (c *Client) ForceRelease(ctx context.Context, name, holder string, token int64) (Removal, error) {
	return c.remove(ctx, appendToken([]any{"SEM.RELEASE", name, holder, "FORCE"}, token))
}

// Cancel removes a waiter from the queue. Its Acquire returns ErrNoPermit.
func (c *Client) Cancel(ctx context.Context, name, holder string) (Removal, error) {
	return c.remove(ctx, []any{"SEM.CANCEL", name, holder})
}

// remove runs SEM.RELEASE or SEM.CANCEL.
func (c *Client) remove(ctx context.Context, args []any) (Removal, error) {
	result, err := c.failover.exec(ctx, ordinary, idempotent, args)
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

// Renew restarts the lease of any holder's grant. A lease of 0 keeps the previous duration, and
// Forever disables expiry. Renew returns the new lease, or 0 if the grant is not held.
func (c *Client) Renew(ctx context.Context, name, holder string, token int64, lease time.Duration) (time.Duration, error) {
	return query[time.Duration](ctx, c, idempotent, renewArgs(name, holder, token, lease)...)
}

func renewArgs(name, holder string, token int64, lease time.Duration) []any {
	return appendToken(appendLease([]any{"SEM.RENEW", name, holder}, lease), token)
}

// AddNode adds the empty node at a peer address to the cluster, and returns its ID.
// It is not repeated after a lost reply.
func (c *Client) AddNode(ctx context.Context, peerAddr string) (string, error) {
	return querySlow[string](ctx, c, atMostOnce, probeAlive, "SEM.NODE", "ADD", peerAddr)
}

// RemoveNode removes the node with the given ID or label, and reports whether it was a member.
// It is not repeated after a lost reply.
func (c *Client) RemoveNode(ctx context.Context, node string) (bool, error) {
	return querySlow[bool](ctx, c, atMostOnce, probeAlive, "SEM.NODE", "REMOVE", node)
}

// TransferLeadership makes the node with the given ID or label the leader. If node is empty, the
// cluster picks one. It is not repeated after a lost reply.
func (c *Client) TransferLeadership(ctx context.Context, node string) error {
	args := []any{"SEM.NODE", "TRANSFER"}
	if node != "" {
		args = append(args, node)
	}
	_, err := querySlow[string](ctx, c, atMostOnce, probeAlive, args...)
	return err
}

// Snapshot makes the current server write a snapshot, and returns the path of the file on that
// server. It is not repeated after a lost reply.
func (c *Client) Snapshot(ctx context.Context) (string, error) {
	return querySlow[string](ctx, c, atMostOnce, probeAlive, "SEM.NODE", "SNAPSHOT")
}
