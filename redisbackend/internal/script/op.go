package script

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// Op is one operation of a call.
type Op struct {
	// Request is a request of package semaphore that appendRequest encodes, one of the types below, or a step of a
	// restore. Nil does nothing.
	Request any

	// The other fields apply to an Acquire.
	Ticket     uint64        // unique among all servers, from 1 to 2^53
	Waited     time.Duration // the part of its Wait that has passed
	Requeued   bool          // it was queued before, so it creates nothing, and queue limits and FRESH no longer apply
	Arrival    uint64        // of a requeued one; it returns to that position
	ServerFull bool          // the server has reached Limits.MaxWaitersAll
}

// Leave removes a waiter from the queue. If the wait has ended already, its event precedes the result. That has no
// value, but may have a RetryAfter and a WaitReason.
type Leave struct {
	Holder string
	Ticket uint64
	Waited time.Duration
	// TimedOut means that the WAIT has passed. Otherwise the wait was canceled, or has lost its client.
	TimedOut bool
	// KeepPosition lets the holder reclaim its position within five seconds, at any server.
	KeepPosition bool
}

// Revoke removes the waiter or the undelivered grant of an Acquire. The result is the Number of revoked grants.
type Revoke struct {
	Holder string
	Ticket uint64
	// Arrival is that of the grant or the waiter. Unless it is 0, the holder keeps its position, as after a Leave.
	Arrival uint64
}

// Maintain trims surplus permits. The result is the Number of missing permits, or nil if the semaphore is gone.
type Maintain struct{ Key string }

// Semaphore returns the key.
func (m Maintain) Semaphore() string { return m.Key }

// Replenish adds missing permits, which a Reconcile does not. Its caller must know that they are lost, and not with
// a raw client that is between BRPOP and ZADD. The result is that of a Reconcile.
type Replenish struct {
	Key string
	// All adds every missing permit. The other fields then have no effect.
	All bool
	// Lost is how many permits to add at most.
	Lost int64
	// IfReconciled is a recent Reading.Reconciled. If permits were replenished since then, none is.
	IfReconciled int64
}

// Semaphore returns the key.
func (r Replenish) Semaphore() string { return r.Key }

// Holder returns the holder that the operation is about, or "".
func (op *Op) Holder() string {
	switch r := op.Request.(type) {
	case semaphore.Acquire:
		return r.Holder
	case semaphore.Release:
		return r.Holder
	case semaphore.Renew:
		return r.Holder
	case semaphore.Check:
		return r.Holder
	case semaphore.Cancel:
		return r.Holder
	case Leave:
		return r.Holder
	case Revoke:
		return r.Holder
	case semaphore.Position:
		return r.Holder
	}
	return ""
}

// member returns the member of the ZSET of holders that the operation is about, or "".
func (op *Op) member() string {
	if s, ok := op.Request.(Sighting); ok {
		return s.Member
	}
	return memberOf(op.Holder())
}

// TextBytes returns the length of the texts that the operation carries.
func (op *Op) TextBytes() int {
	switch r := op.Request.(type) {
	case semaphore.Acquire:
		return len(r.Holder) + len(r.Label) + len(r.Owner)
	case Sighting:
		return len(r.Member) + len(r.Record)
	}
	return len(op.Holder())
}

// demand returns how many permits the operation may take. The library skips the search for expired leases if that
// many are free. An operation on the whole semaphore needs that search, so it demands more than any capacity.
func (op *Op) demand() int64 {
	if r, ok := op.Request.(semaphore.Acquire); ok {
		return r.Permits
	}
	if op.Holder() == "" {
		return MaxCapacity + 1
	}
	return 0
}
