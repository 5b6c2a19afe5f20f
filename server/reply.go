package server

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// writeReply encodes the backend's reply to a call.
func (c *conn) writeReply(call *call, reply semaphore.Reply) {
	if reply.Err != nil {
		c.writeError(backendError(reply.Err))
		return
	}
	switch v := reply.Value.(type) {
	case nil:
		if _, ok := call.request.(semaphore.Acquire); ok {
			c.writeNoPermit(call, reply.RetryAfter)
		} else {
			c.out.value(statusOK)
		}
	case *semaphore.Grant:
		c.writeGrant(call, v, v.Lease)
	case semaphore.Number:
		c.out.integer(int64(v))
	case semaphore.Usage:
		c.out.value(array{v.Capacity, v.InUse, v.Available})
	case *semaphore.Info:
		c.writeInfo(v)
	case *semaphore.HolderPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.value(array{r.Holder, r.Token, r.Slot, r.Permits, LeaseMillis(r.Remaining), r.Held.Milliseconds(), r.Client, r.Group})
		}
	case *semaphore.WaiterPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.value(array{r.Holder, r.Permits, r.Waited.Milliseconds(), r.Remaining.Milliseconds(), r.Client, r.Group})
		}
	case *semaphore.GroupPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.value(array{r.Group, r.InUse, r.Waiters, r.Limit, r.Weight})
		}
	case *semaphore.KeyPage:
		c.writeKeys(v, call.match)
	default:
		c.writeError(backendError(fmt.Errorf("unexpected reply type %T", v)))
	}
}

// writeNoPermit encodes the reply to an Acquire that got no permit. Only a client that asks for the retry time
// gets it, because others would take any reply but null for a grant.
func (c *conn) writeNoPermit(call *call, retryAfter time.Duration) {
	if call.withRetryAfter && retryAfter > 0 {
		c.out.integer(DelayMillis(retryAfter))
		return
	}
	c.out.nullArray()
}

// writeGrant encodes a grant with its remaining lease, and records its offsets so that flush can revoke it.
func (c *conn) writeGrant(call *call, g *semaphore.Grant, lease time.Duration) {
	w := &c.out
	start := len(w.buf)

	elements := 5
	if call.withSlots {
		elements++
	}
	w.arrayHeader(elements)
	w.bulk(g.Holder)
	w.integer(g.Token)
	w.integer(g.Slot())
	w.integer(LeaseMillis(lease))
	w.integer(oneIf(g.Replayed))
	if call.withSlots {
		w.arrayHeader(len(g.Slots))
		for _, s := range g.Slots {
			w.value(array{s.First, s.Last})
		}
	}

	if !g.Replayed {
		unsent := newUnsentGrant(call, g)
		unsent.start = start
		unsent.end = len(w.buf)
		unsent.resp3 = w.resp3
		c.unsent = append(c.unsent, unsent)
	}
}

// writeError encodes and counts an error.
func (c *conn) writeError(err error) { c.out.error(c.server.metrics.countError(err).Error()) }

// backendError marks an error without a code as UNCERTAIN. It comes from a bug, so the request may have been applied.
func backendError(err error) error {
	if errors.As(err, new(*semaphore.Error)) {
		return err
	}
	return semaphore.Errorf(semaphore.CodeUncertain, "internal error: %v", err)
}

func (c *conn) writeInfo(i *semaphore.Info) {
	c.out.value(pairs{
		"name", i.Name,
		"capacity", i.Capacity,
		"in_use", i.InUse,
		"available", i.Available,
		"excess", i.Excess,
		"quarantined", i.Quarantined,
		"missing", i.Missing,
		"surplus", i.Surplus,
		"rows", i.Rows,
		"holders", i.Holders,
		"waiters", i.Waiters,
		"orphans", i.Disconnected,
		"oldest_wait_ms", i.OldestWait.Milliseconds(),
		"next_expiry_ms", optionalMillis(i.NextExpiry),
		"last_token", i.LastToken,
		"lease", optionalMillis(i.Settings.Lease),
		"maxlease", optionalMillis(i.Settings.MaxLease),
		"maxhold", optionalMillis(i.Settings.MaxHold),
		"quarantine", optionalMillis(i.Settings.Quarantine),
		"idle", optionalMillis(i.Settings.Idle),
		"grants_immediate", i.Counters.GrantsImmediate,
		"grants_waited", i.Counters.GrantsWaited,
		"refused", i.Counters.Refused,
		"wait_timeouts", i.Counters.WaitTimeouts,
		"wait_ms_total", i.Counters.WaitTotal.Milliseconds(),
		"releases", i.Counters.Releases,
		"renewals", i.Counters.Renewals,
		"expirations", i.Counters.Expirations,
		"reconciled", i.Counters.Reconciled,
		"held_ms_total", i.Counters.HeldTotal.Milliseconds(),
		"groups", i.Groups,
		"next_start_ms", DelayMillis(i.NextStart),
		"paused_ms", DelayMillis(i.Paused),
		"grouplimit", cmp.Or(i.Settings.GroupLimit.Value, -1),
		"maxwaiters", cmp.Or(i.Settings.MaxWaiters.Value, -1),
		"rate", cmp.Or(i.Settings.Rate.Permits, -1),
		"rate_period_ms", cmp.Or(i.Settings.Rate.Period.Milliseconds(), -1),
	})
}

// visibleKeys returns the keys that match and that the user may read.
func (c *conn) visibleKeys(page *semaphore.KeyPage, match *glob.Glob) (keys []string) {
	for _, key := range page.Keys {
		if match != nil && !match.Match(key) {
			continue
		}
		if c.user.CanAccessKey([]byte(key), acl.Read) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (c *conn) writeKeys(page *semaphore.KeyPage, match *glob.Glob) {
	keys := c.visibleKeys(page, match)
	c.writePageHeader(page.Next, len(keys))
	for _, key := range keys {
		c.out.bulk(key)
	}
}

// writePageHeader starts a listing. The cursor is a string, because it can exceed a client's integer range.
func (c *conn) writePageHeader(cursor uint64, rows int) {
	c.out.arrayHeader(2)
	c.out.bulk(strconv.FormatUint(cursor, 10))
	c.out.arrayHeader(rows)
}

// LeaseMillis rounds a lease down, so that clients never overestimate it. The minimum is 1, because 0 means expired.
func LeaseMillis(d time.Duration) int64 {
	if d == semaphore.Persist {
		return -1
	}
	return max(1, d.Milliseconds())
}

// DelayMillis rounds a delay up, so that clients never retry too early.
func DelayMillis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

func optionalMillis(d semaphore.OptionalDuration) int64 {
	if !d.Set {
		return -1
	}
	return d.Value.Milliseconds()
}
