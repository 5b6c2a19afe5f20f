package wire

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// This file has the RESP form of the replies to SEM.ACQUIRE and SEM.RENEW with DETAILS. The libraries ask for them with
// every request, so they are encoded without the reflection and the allocations of [Fields]. A test checks that they
// have the fields of the JSON form.

// Encoder writes RESP. A header is followed by the elements that it announces.
type Encoder interface {
	MapHeader(pairs int)
	ArrayHeader(elements int)
	Bulk(s string)
	Integer(n int64)
	Bool(b bool)
}

// EncodeGrant encodes the fields of a [Grant]. lease is what remains of grant.Lease.
func EncodeGrant(e Encoder, grant *semaphore.Grant, lease time.Duration) {
	hasReason := grant.Reason != semaphore.LeaseNone
	hasCapacity := grant.OperatorCapacity != 0
	e.MapHeader(6 + oneIf(hasReason) + oneIf(hasCapacity))

	encodeText(e, "holder", grant.Holder)
	encodeNumber(e, "token", grant.Token)
	encodeNumber(e, "slot", grant.Slot())
	encodeNumber(e, "lease_ms", LeaseMillis(lease))

	e.Bulk("replayed")
	e.Bool(grant.Replayed)

	EncodeSlots(e, grant.Slots)
	if hasReason {
		encodeText(e, "lease_reason", grant.Reason.String())
	}
	if hasCapacity {
		encodeNumber(e, "operator_capacity", grant.OperatorCapacity)
	}
}

// EncodeRefusal encodes the reply to an acquire that got no permit, with the names that an [Error] has.
func EncodeRefusal(e Encoder, retryAfter time.Duration, reason semaphore.WaitReason) {
	e.MapHeader(2)
	encodeNumber(e, "retry_after_ms", DelayMillis(retryAfter))
	encodeText(e, "wait_reason", reason.String())
}

// EncodeRenewal encodes the fields of a [Renewal].
func EncodeRenewal(e Encoder, leaseMS int64, reason semaphore.LeaseReason) {
	hasReason := reason != semaphore.LeaseNone
	e.MapHeader(1 + oneIf(hasReason))

	encodeNumber(e, "lease_ms", leaseMS)
	if hasReason {
		encodeText(e, "lease_reason", reason.String())
	}
}

// EncodeSlots encodes one field of a map: the slots of a grant, as [[first, last], ...].
func EncodeSlots(e Encoder, ranges []semaphore.Range) {
	e.Bulk("slots")
	e.ArrayHeader(len(ranges))
	for _, r := range ranges {
		e.ArrayHeader(2)
		e.Integer(r.First)
		e.Integer(r.Last)
	}
}

func encodeText(e Encoder, name, value string) {
	e.Bulk(name)
	e.Bulk(value)
}

func encodeNumber(e Encoder, name string, value int64) {
	e.Bulk(name)
	e.Integer(value)
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
