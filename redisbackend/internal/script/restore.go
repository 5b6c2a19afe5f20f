package script

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/tinylib/msgp/msgp"
)

// RecallPage is about how many grants a Recall reads.
const RecallPage = 200

// Recall is the only operation of a call from [Caller.RecallCommand]. It reads the state and a page of grants into the
// journal. The result is the Number that is the next Cursor, or 0 after the last page.
type Recall struct{ Cursor int64 }

// A restore puts one semaphore back, with calls from [Caller.RestoreCommand]. Its steps are the operations below, in
// this order. Then each waiter follows as an Acquire, and each saved position as a Revoke. restore.lua has the rules.
type (
	// RestoreState comes first. The result is the Number 0 if Redis has lost nothing, and no further step is needed.
	RestoreState struct {
		State State
		Stamp int64 // when the server saw it
	}

	// Forgotten takes the place of RestoreState for a semaphore that was disposable at Stamp, and unknown ever since.
	Forgotten struct{ Stamp int64 }

	// Sighting states that a grant existed at Stamp. Without a Record, it states that the grant has ended.
	Sighting struct {
		Record
		Fence Fence
		Stamp int64
	}

	// Horizon states that the Sightings include all grants that existed at Stamp, when no token exceeded Token.
	Horizon struct{ Stamp, Token int64 }

	// Sweep removes grants that have ended. The result is a Swept. It must be repeated until that has no Next.
	Sweep struct{ Cursor int64 }

	// PutBack adds a grant that Redis lacks, or updates its lease. The result is the Number of its permits, 0 if there was
	// nothing to do, or SlotTaken.
	PutBack struct{ Sighting }
)

// Rejoin is the only step of its call. The result is the Number 1 if another server's restore has cleared the queue, and
// the gate is still closed. The caller's waiters and saved positions then follow as steps. Otherwise it changes nothing.
type Rejoin struct{}

// Swept is the result of a Sweep.
type Swept struct {
	Permits int64 // of the removed grants
	Next    int64 // the next Cursor, or 0
}

// SlotTaken is the result of a PutBack whose slot has been granted again.
const SlotTaken = -1

// A Loss describes to a restore what Redis has lost.
type Loss struct {
	// KeptStamp is a stamp up to which Redis has kept all writes. Up to then, Redis knows better than the server.
	KeptStamp int64
	// ClosesGate holds back all other calls while the restore goes on, because other servers are restoring too.
	ClosesGate bool
	// Rejoins marks Rejoin and the steps after it. They do nothing once the gate has opened, because the caller's
	// other calls may since have ended those waits.
	Rejoins bool
}

// RestoreCommand returns the Redis command for a call with steps of a restore.
func (c Caller) RestoreCommand(name string, call *Call, loss Loss) []any {
	keys := append(c.Layout.keys(name, c.ID), c.Layout.restored(name))
	return append(c.newSession(name, "_restore", keys).Command(call), loss.KeptStamp, loss.ClosesGate, loss.Rejoins)
}

// RecallCommand returns the Redis command for a call with a Recall.
func (c Caller) RecallCommand(name string, call *Call) []any {
	return c.newSession(name, "_recall", c.Layout.keys(name, c.ID)).Command(call)
}

// appendStep is appendRequest for the operations of this file.
func appendStep(b []byte, step any) []byte {
	switch s := step.(type) {
	case Recall:
		return appendMap(b, fields{{"op", "recall"}})
	case RestoreState:
		return appendMap(b, fields{{"op", "state"}, {"stamp", s.Stamp}})
	case Forgotten:
		return appendMap(b, fields{{"op", "forgotten"}, {"stamp", s.Stamp}})
	case Sighting:
		return appendMap(b, fields{{"op", "sighting"}})
	case Horizon:
		return appendMap(b, fields{{"op", "horizon"}, {"stamp", s.Stamp}, {"token", s.Token}})
	case Sweep:
		return appendMap(b, fields{{"op", "sweep"}, {"cursor", s.Cursor}})
	case PutBack:
		return appendMap(b, fields{{"op", "grant"}})
	case Rejoin:
		return appendMap(b, fields{{"op", "rejoin"}})
	default:
		panic(fmt.Sprintf("script: unknown request type %T", step))
	}
}

// appendSighting appends a string like SIGHTING in restore.lua.
func appendSighting(b []byte, s Sighting) []byte {
	packed := make([]byte, 0, 128)
	packed = binary.LittleEndian.AppendUint64(packed, math.Float64bits(float64(s.Stamp)))
	packed = binary.LittleEndian.AppendUint64(packed, math.Float64bits(float64(s.Fence.Token)))
	packed = binary.LittleEndian.AppendUint32(packed, uint32(s.Fence.Slot))
	if !s.IsZero() {
		packed = append(packed, s.packed...)
	}
	return msgp.AppendStringFromBytes(b, packed)
}
