package server

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// writeReply adds the backend's reply to a call to the write buffer.
func (c *conn) writeReply(call *command.Call, reply semaphore.Reply) {
	if call.Rows > 0 {
		c.writePage() // encodePages has encoded it
		return
	}
	c.encodeReply(call, reply)
}

func (c *conn) encodeReply(call *command.Call, reply semaphore.Reply) {
	if reply.Err != nil {
		c.writeError(backendError(reply.Err))
		return
	}
	switch v := reply.Value.(type) {
	case nil:
		if _, ok := call.Request.(semaphore.Acquire); ok {
			c.writeNoPermit(call, reply)
		} else {
			c.out.Value(stream.OK)
		}
	case *semaphore.Grant:
		c.writeGrant(call, v, v.Lease)
	case semaphore.Number:
		if call.WithReason {
			c.out.Value(stream.Array{int64(v), reply.LeaseReason.String()})
		} else {
			c.out.Integer(int64(v))
		}
	case semaphore.Usage:
		c.out.Value(asArray(wire.Usage(v)))
	case *semaphore.Info:
		c.out.Value(asMap(wire.NewSemaphore(v)))
	case *semaphore.HolderPage:
		c.writeHolders(call, matchingHolders(v, call.Match))
	case *semaphore.WaiterPage:
		page := matchingWaiters(v, call.Match)
		c.writePageHeader(page.Next, len(page.Rows))
		for _, r := range page.Rows {
			c.out.Value(asArray(wire.NewWaiter(r)))
		}
	case *semaphore.GroupPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.Value(asArray(wire.NewGroup(r)))
		}
	case *semaphore.KeyPage:
		c.writeKeys(v, call.Match)
	default:
		c.writeError(backendError(fmt.Errorf("unexpected reply type %T", v)))
	}
}

// writeNoPermit encodes the reply to an Acquire that got no permit, which is normally null. Only a client that sent
// RETRYAFTER gets the delay and the reason instead, because other clients treat every reply except null as a grant.
func (c *conn) writeNoPermit(call *command.Call, reply semaphore.Reply) {
	if call.WithRetryAfter {
		c.out.Value(stream.Array{wire.DelayMillis(reply.RetryAfter), reply.WaitReason.String()})
		return
	}
	c.out.NullArray()
}

// writeGrant encodes a grant with its remaining lease, and records its offsets so that flush can revoke it.
func (c *conn) writeGrant(call *command.Call, g *semaphore.Grant, lease time.Duration) {
	w := c.out
	start := w.Len()

	elements := 5
	if call.WithSlots {
		elements++
	}
	if call.WithReason {
		elements += 2
	}
	w.ArrayHeader(elements)
	w.Bulk(g.Holder)
	w.Integer(g.Token)
	w.Integer(g.Slot())
	w.Integer(wire.LeaseMillis(lease))
	w.Bool(g.Replayed)
	if call.WithSlots {
		w.Value(slotArray(g.Slots))
	}
	if call.WithReason {
		w.Bulk(g.Reason.String())
		w.Integer(wire.OperatorCapacity(g))
	}

	if g.Revocable() {
		unsent := newUnsentGrant(call, g)
		unsent.start = start
		unsent.end = w.Len()
		unsent.resp3 = w.RESP3()
		c.unsent = append(c.unsent, unsent)
	}
}

func slotArray(slots []semaphore.Range) stream.Array {
	ranges := make(stream.Array, len(slots))
	for i, s := range slots {
		ranges[i] = stream.Array{s.First, s.Last}
	}
	return ranges
}

// writeError encodes and counts an error.
func (c *conn) writeError(err error) { c.out.Error(c.server.metrics.countError(err).Error()) }

// backendError returns the error to send for an error of the backend. Backends give every error a code, so one
// without a code comes from a bug. It becomes UNCERTAIN, because the request may have been applied.
func backendError(err error) error {
	if errors.As(err, new(*semaphore.Error)) {
		return err
	}
	return semaphore.Errorf(semaphore.CodeUncertain, "internal error: %v", err)
}

// asMap returns the names and values of a struct of package wire.
func asMap(reply any) stream.Map {
	var encoded stream.Map
	for _, f := range wire.Fields(reply) {
		encoded = append(encoded, f.Name, f.Value)
	}
	return encoded
}

// asArray returns only the values of a struct of package wire.
func asArray(reply any) stream.Array {
	var encoded stream.Array
	for _, f := range wire.Fields(reply) {
		encoded = append(encoded, f.Value)
	}
	return encoded
}

func (c *conn) writeHolders(call *command.Call, page *semaphore.HolderPage) {
	c.writePageHeader(page.Next, len(page.Rows))
	for _, r := range page.Rows {
		row := asArray(wire.NewHolder(r))
		if call.WithSlots {
			row = append(row, slotArray(r.Slots))
		}
		c.out.Value(row)
	}
}

// matchingHolders applies MATCH to a page. As in Redis's SCAN, that happens after the page was read, so a search costs
// the backend no more than a listing. match may be nil.
func matchingHolders(page *semaphore.HolderPage, match *glob.Glob) *semaphore.HolderPage {
	if match == nil {
		return page
	}
	matching := &semaphore.HolderPage{Next: page.Next}
	for _, r := range page.Rows {
		if rowMatches(match, r.Holder, r.Label, r.Group) {
			matching.Rows = append(matching.Rows, r)
		}
	}
	return matching
}

// matchingWaiters is like matchingHolders.
func matchingWaiters(page *semaphore.WaiterPage, match *glob.Glob) *semaphore.WaiterPage {
	if match == nil {
		return page
	}
	matching := &semaphore.WaiterPage{Next: page.Next}
	for _, r := range page.Rows {
		if rowMatches(match, r.Holder, r.Label, r.Group) {
			matching.Rows = append(matching.Rows, r)
		}
	}
	return matching
}

// rowMatches defines what MATCH searches in a holder or a waiter.
func rowMatches(match *glob.Glob, holder, label, group string) bool {
	return match.Match(holder) || match.Match(label) || match.Match(group)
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
		c.out.Bulk(key)
	}
}

// writePageHeader starts a listing. The cursor is a string, because it can exceed a client's integer range.
func (c *conn) writePageHeader(cursor uint64, rows int) {
	c.out.ArrayHeader(2)
	c.out.Bulk(strconv.FormatUint(cursor, 10))
	c.out.ArrayHeader(rows)
}
