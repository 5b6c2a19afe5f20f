package server

import (
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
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
		c.writeError(reply.Err)
		return
	}
	switch v := reply.Value.(type) {
	case nil:
		if _, ok := call.Request.(semaphore.Acquire); ok {
			c.writeNoPermit(call.Details, reply)
		} else {
			c.out.Value(stream.OK)
		}
	case *semaphore.Grant:
		c.writeGrant(call, v, v.Lease)
	case semaphore.Number:
		if call.Details {
			wire.EncodeRenewal(c.out, int64(v), reply.LeaseReason)
		} else {
			c.out.Integer(int64(v))
		}
	case semaphore.Usage:
		c.out.Value(asArray(wire.Usage(v)))
	case *semaphore.Info:
		c.out.Value(asMap(wire.NewSemaphore(v)))
	case *semaphore.HolderPage:
		c.writeHolders(call, v)
	case *semaphore.WaiterPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.Value(asArray(wire.NewWaiter(r)))
		}
	case *semaphore.GroupPage:
		c.writePageHeader(v.Next, len(v.Rows))
		for _, r := range v.Rows {
			c.out.Value(asArray(wire.NewGroup(r)))
		}
	case *semaphore.KeyPage:
		c.writePageHeader(v.Next, len(v.Keys))
		for _, key := range v.Keys {
			c.out.Bulk(key)
		}
	default:
		c.writeError(semaphore.Errorf(semaphore.CodeUncertain, "internal error: unexpected reply type %T", v))
	}
}

// writeNoPermit encodes the reply to an Acquire that got no permit, which is normally null. Only a client that sent
// DETAILS gets the delay and the reason instead, because other clients treat every reply except null as a grant.
func (c *conn) writeNoPermit(details bool, reply semaphore.Reply) {
	if details {
		wire.EncodeRefusal(c.out, reply.RetryAfter, reply.WaitReason)
		return
	}
	c.out.NullArray()
}

// writeGrant encodes a grant with its remaining lease, and records its offsets so that flush can revoke it.
func (c *conn) writeGrant(call *command.Call, g *semaphore.Grant, lease time.Duration) {
	w := c.out
	start := w.Len()

	if call.Details {
		wire.EncodeGrant(w, g, lease)
	} else {
		w.ArrayHeader(5)
		w.Bulk(g.Holder)
		w.Integer(g.Token)
		w.Integer(g.Slot())
		w.Integer(wire.LeaseMillis(lease))
		w.Bool(g.Replayed)
	}

	if g.Revocable() {
		if c.unsent == nil {
			c.unsent = make([]unsentGrant, 0, len(c.batch.calls))
		}
		c.unsent = append(c.unsent, unsentGrant{Grant: session.NewGrant(call, g), start: start, end: w.Len()})
	}
}

// writeError encodes and counts an error.
func (c *conn) writeError(err error) { c.out.Error(c.server.sessions.CountError(err).Error()) }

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
		if !call.Details {
			c.out.Value(asArray(wire.NewHolder(r)))
			continue
		}

		fields := wire.Fields(wire.NewHolder(r))
		c.out.MapHeader(len(fields) + 1)
		for _, f := range fields {
			c.out.Bulk(f.Name)
			c.out.Value(f.Value)
		}
		wire.EncodeSlots(c.out, r.Slots)
	}
}

// writePageHeader starts a listing. The cursor is a string, because it can exceed a client's integer range.
func (c *conn) writePageHeader(cursor uint64, rows int) {
	c.out.ArrayHeader(2)
	c.out.Bulk(strconv.FormatUint(cursor, 10))
	c.out.ArrayHeader(rows)
}
