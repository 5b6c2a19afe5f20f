package script

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// MaxOps is the largest number of operations in a call.
const MaxOps = 400

// Call is a batch of operations on one semaphore.
type Call struct {
	// Number must increase with each call of a session. A repeated number gets the stored reply.
	Number uint64
	// Deadline is the time on Redis's clock, in Unix milliseconds, after which the call does nothing.
	Deadline int64
	// TokenFloor is the highest token that the server has seen. New tokens exceed it even if Redis lost data.
	TokenFloor int64
	// Acknowledged is the number of the last answered call if the server has waiters, and 0 otherwise. It makes
	// the call a heartbeat, and lets Redis notice that it has lost writes.
	Acknowledged uint64
	// OutOfMemory selects the function that Redis runs even above maxmemory.
	OutOfMemory bool

	Ops []*Op
}

// Session encodes the calls of one server for one semaphore. It is not safe for concurrent use.
type Session struct {
	function, functionOOM any
	command               []any   // FCALL with its keys, and room for three arguments
	constants             encoder // the end of every header
	header, members, args encoder
}

// NewSession returns a session. The server's ID must differ from that of every other process, past or present.
func NewSession(library *Library, layout *Layout, server, name string, limits semaphore.Limits) *Session {
	s := &Session{function: library.Name + "_call", functionOOM: library.Name + "_call_oom"}
	keys := layout.keys(name, server)
	s.command = append(make([]any, 0, len(keys)+6), "FCALL", nil, len(keys))
	for _, key := range keys {
		s.command = append(s.command, key)
	}
	s.constants = encoder{}.string(server).string(name).string(layout.Channel("")).
		duration(limits.DefaultLease).duration(limits.DefaultIdle).
		int(int64(limits.MaxWaiters)).int(int64(limits.MaxWaitersAll)).int(int64(limits.MaxSemaphores))
	return s
}

// Command returns the Redis command for a call. It is valid until Command is called again.
func (s *Session) Command(c *Call) []any {
	s.command[1] = s.function
	if c.OutOfMemory {
		s.command[1] = s.functionOOM
	}
	s.header = append(s.header[:0].uint(c.Number).int(c.Deadline).int(c.TokenFloor).uint(c.Acknowledged), s.constants...)
	s.members, s.args = s.members[:0], s.args[:0]
	for _, op := range c.Ops {
		s.members, s.args = s.members.string(memberOf(op.Holder())), appendOp(s.args, op)
	}
	return append(s.command, []byte(s.header), []byte(s.members), []byte(s.args))
}

// appendOp encodes the name and the arguments of a function in the Lua table ops.
func appendOp(e encoder, op *Op) encoder {
	switch r := op.Request.(type) {
	case semaphore.Acquire:
		return appendOptions(e.op("acquire", 5).uint(op.Ticket).int(r.Permits).duration(r.Lease).string(r.Label), op, &r)
	case semaphore.Release:
		return e.op("release", 1).int(r.Token)
	case semaphore.Renew:
		return e.op("renew", 2).int(r.Token).duration(r.Lease)
	case semaphore.Check:
		return e.op("check", 1).int(r.Token)
	case semaphore.Cancel:
		return e.op("cancel", 0)
	case semaphore.Create:
		return e.op("create", 4).int(r.Capacity).settings(r.Settings).int(r.MinToken).bool(r.IfAbsent)
	case semaphore.Resize:
		return e.op("resize", 2).int(r.Capacity).settings(r.Settings)
	case semaphore.Delete:
		return e.op("delete", 1).bool(r.Force)
	case semaphore.Reconcile:
		return e.op("reconcile", 2).bool(r.Adopt).int(r.Capacity)
	case semaphore.Inspect:
		return e.op("info", 0)
	case semaphore.Holders:
		return e.op("holders", 2).uint(r.Cursor).int(int64(r.Count))
	case semaphore.Waiters:
		return e.op("waiters", 2).uint(r.Cursor).int(int64(r.Count))
	case Leave:
		return e.op("leave", 3).uint(r.Ticket).duration(r.Waited).bool(r.KeepPosition)
	case Revoke:
		return e.op("revoke", 1).uint(r.Ticket)
	case Position:
		return e.op("position", 0)
	case Maintain:
		return e.op("maintain", 0)
	case Recreate:
		return e.op("recreate", 3).int(r.Capacity).settings(r.Settings).bool(r.Implicit)
	case nil:
		return e.op("skip", 0)
	}
	panic(fmt.Sprintf("script: unknown request type %T", op.Request))
}

// appendOptions encodes the optional arguments of an acquire as a map, or as false if there are none.
func appendOptions(e encoder, op *Op, r *semaphore.Acquire) encoder {
	options, n := make(encoder, 0, 96), uint32(0)
	if r.Wait > 0 {
		options, n = options.string("wait").duration(r.Wait).string("waited").int(op.Waited.Milliseconds()), n+2
	}
	if r.Create && !op.Requeued {
		options, n = options.string("capacity").int(r.Capacity), n+1
	}
	if r.NewToken && !op.Requeued {
		options, n = options.string("fresh").bool(true), n+1
	}
	if op.Requeued {
		options, n = options.string("requeued").bool(true), n+1
	}
	if op.ServerFull {
		options, n = options.string("server_full").bool(true), n+1
	}
	if n == 0 {
		return e.bool(false)
	}
	return append(e.mapHeader(n), options...)
}
