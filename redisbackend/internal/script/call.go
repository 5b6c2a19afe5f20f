package script

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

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

// Caller describes a server that calls the library.
type Caller struct {
	// ID must differ from that of every other process, past or present.
	ID      string
	Library *Library
	Layout  *Layout
	Limits  semaphore.Limits
	// ReplyTTL is how long Redis keeps the last reply. After that, a repeated call is executed again.
	ReplyTTL time.Duration
}

// Session encodes the calls of one server for one semaphore. It is not safe for concurrent use.
type Session struct {
	function, functionOOM any
	command               []any   // FCALL with its keys, and room for four arguments
	constants             encoder // the end of every header

	// Buffers that Command reuses.
	header, members, requests, runs encoder
	inRun                           map[string]bool
}

// NewSession returns the caller's session for a semaphore.
func (c Caller) NewSession(name string) *Session {
	s := &Session{function: c.Library.Name + "_call", functionOOM: c.Library.Name + "_call_oom", inRun: map[string]bool{}}
	keys := c.Layout.keys(name, c.ID)
	s.command = append(make([]any, 0, len(keys)+7), "FCALL", nil, len(keys))
	for _, key := range keys {
		s.command = append(s.command, key)
	}
	s.constants = encoder{}.string(strconv.FormatInt(c.ReplyTTL.Milliseconds(), 10)).
		string(c.ID).string(name).string(c.Layout.Channel("")).
		duration(c.Limits.DefaultLease).duration(c.Limits.DefaultIdle).
		int(int64(c.Limits.MaxWaiters)).int(int64(c.Limits.MaxWaitersAll)).int(int64(c.Limits.MaxSemaphores))
	return s
}

// Command returns the Redis command for a call. It is valid until Command is called again.
func (s *Session) Command(c *Call) []any {
	s.command[1] = s.function
	if c.OutOfMemory {
		s.command[1] = s.functionOOM
	}
	s.members, s.requests = s.members[:0], s.requests[:0]
	demand, onlyAcquires := int64(0), true
	for i, op := range c.Ops {
		s.members, s.requests = s.members.string(memberOf(op.Holder())), appendRequest(s.requests, i+1, op)
		demand += op.demand()
		_, isAcquire := op.Request.(semaphore.Acquire)
		onlyAcquires = onlyAcquires && isAcquire
	}
	s.header = s.header[:0].uint(c.Number).int(c.Deadline).int(c.TokenFloor).uint(c.Acknowledged).int(demand).bool(onlyAcquires)
	s.header = append(s.header, s.constants...)
	s.encodeRuns(c.Ops)
	return append(s.command, []byte(s.header), []byte(s.members), []byte(s.requests), []byte(s.runs))
}

// encodeRuns compresses consecutive operations with equal arguments and distinct holders into runs.
func (s *Session) encodeRuns(ops []*Op) {
	s.runs = s.runs[:0]
	first, next := make(encoder, 0, 128), make(encoder, 0, 128)
	for len(ops) > 0 {
		first = appendOp(first[:0], ops[0])
		n := 1
		for ; n < len(ops) && bytes.Equal(first, appendOp(next, ops[n])); n++ {
			if s.inRun[ops[n-1].Holder()] = true; s.inRun[ops[n].Holder()] {
				break
			}
		}
		clear(s.inRun)
		s.runs, ops = append(s.runs.int(int64(n)), first...), ops[n:]
	}
}

// ownerMark is OWNER_MARK of holders.lua.
const ownerMark = 0xC1

// appendRequest encodes the ticket, label and owner of an Acquire as they are stored: a REQUEST_RECORD of
// holders.lua, and an OWNER_RECORD if there is an owner.
func appendRequest(e encoder, index int, op *Op) encoder {
	r, ok := op.Request.(semaphore.Acquire)
	if !ok {
		return e.unused(1)
	}
	record := binary.LittleEndian.AppendUint16(make([]byte, 0, 64), uint16(index))
	record = binary.LittleEndian.AppendUint64(record, math.Float64bits(float64(op.Ticket)))
	record = binary.LittleEndian.AppendUint16(record, uint16(len(r.Label)))
	record = append(record, r.Label...)
	if r.Owner != "" {
		record = append(record, ownerMark)
		record = binary.LittleEndian.AppendUint16(record, uint16(len(r.Owner)))
		record = append(record, r.Owner...)
	}
	return e.bytes(record)
}

// appendOp encodes the name of a function in the Lua table ops, and four arguments.
func appendOp(e encoder, op *Op) encoder {
	switch r := op.Request.(type) {
	case semaphore.Acquire:
		return appendOptions(e.string("acquire").int(r.Permits).duration(r.Lease), op, &r).unused(1)
	case semaphore.Release:
		return e.string("release").int(r.Token).string(r.Owner).unused(2)
	case semaphore.Renew:
		return e.string("renew").int(r.Token).duration(r.Lease).unused(2)
	case semaphore.Check:
		return e.string("check").int(r.Token).unused(3)
	case semaphore.Cancel:
		return e.string("cancel").string(r.Owner).unused(3)
	case semaphore.Create:
		return e.string("create").int(r.Capacity).settings(r.Settings).int(r.MinToken).bool(r.IfAbsent)
	case semaphore.Resize:
		return e.string("resize").int(r.Capacity).settings(r.Settings).unused(2)
	case semaphore.Delete:
		return e.string("delete").bool(r.Force).unused(3)
	case semaphore.Reconcile:
		return e.string("reconcile").bool(r.Adopt).int(r.Capacity).unused(2)
	case semaphore.Inspect:
		return e.string("info").unused(4)
	case semaphore.Holders:
		return e.string("holders").uint(r.Cursor).int(int64(r.Count)).unused(2)
	case semaphore.Waiters:
		return e.string("waiters").uint(r.Cursor).int(int64(r.Count)).unused(2)
	case Leave:
		return e.string("leave").uint(r.Ticket).duration(r.Waited).bool(r.KeepPosition).unused(1)
	case Revoke:
		return e.string("revoke").uint(r.Ticket).uint(r.Position).unused(2)
	case semaphore.Position:
		return e.string("position").unused(4)
	case Maintain:
		return e.string("maintain").unused(4)
	case Recreate:
		return e.string("recreate").int(r.Capacity).settings(r.Settings).bool(r.Implicit).bool(r.Provisional)
	case nil:
		return e.string("skip").unused(4)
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
	if r.MaxWaiters > 0 {
		options, n = options.string("max_waiters").int(r.MaxWaiters), n+1
	}
	flag := func(name string, set bool) {
		if set {
			options, n = options.string(name).bool(true), n+1
		}
	}
	flag("default_capacity", r.DefaultCapacity)
	flag("fresh", r.NewToken && !op.Requeued)
	flag("requeued", op.Requeued)
	flag("server_full", op.ServerFull)
	if n == 0 {
		return e.bool(false)
	}
	return append(e.mapHeader(n), options...)
}
