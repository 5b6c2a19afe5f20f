package wire

import "github.com/semserver/semserver/semaphore"

// The types in this file are the JSON forms of replies that have no field names in RESP, or only with DETAILS.

// Grant is the result of a successful acquire.
type Grant struct {
	Holder   string      `json:"holder"`
	Token    int64       `json:"token"`
	Slot     int64       `json:"slot"`     // the lowest slot, or None
	LeaseMS  int64       `json:"lease_ms"` // or None
	Replayed bool        `json:"replayed"`
	Slots    []SlotRange `json:"slots"` // never nil, which JSON would show as null

	LeaseReason      string `json:"lease_reason,omitempty"`      // see LeaseReason
	OperatorCapacity int64  `json:"operator_capacity,omitempty"` // 0 unless an operator has set the capacity
}

// SlotRange is an inclusive range of slots.
type SlotRange struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// NewSlots converts the slots of a grant. It never returns nil, which JSON would show as null.
func NewSlots(ranges []semaphore.Range) []SlotRange {
	slots := make([]SlotRange, len(ranges))
	for i, r := range ranges {
		slots[i] = SlotRange(r)
	}
	return slots
}

// NewGrant converts a backend's reply.
func NewGrant(grant *semaphore.Grant) Grant {
	return Grant{
		Holder:   grant.Holder,
		Token:    grant.Token,
		Slot:     grant.Slot(),
		LeaseMS:  LeaseMillis(grant.Lease),
		Replayed: grant.Replayed,
		Slots:    NewSlots(grant.Slots),

		LeaseReason:      LeaseReason(grant.Reason),
		OperatorCapacity: grant.OperatorCapacity,
	}
}

// LeaseReason converts the reason why a lease is short or has ended. It returns "" if there is none.
func LeaseReason(reason semaphore.LeaseReason) string {
	if reason == semaphore.LeaseNone {
		return ""
	}
	return reason.String()
}

// Renewal is the result of a renewal.
type Renewal struct {
	LeaseMS     int64  `json:"lease_ms"`               // or None
	LeaseReason string `json:"lease_reason,omitempty"` // see LeaseReason
}

// Release is the result of a release.
type Release struct {
	// Released is nil if the outcome is unknown. That happens when semctl had to retry, and cannot tell whether its
	// first attempt released the permit.
	Released *bool `json:"released"`
}

// Cancellation is the result of canceling a wait.
type Cancellation struct {
	Canceled bool `json:"canceled"`
}

// Deletion is the result of deleting a semaphore.
type Deletion struct {
	Deleted bool `json:"deleted"`
}

// Pause is the result of pausing a semaphore.
type Pause struct {
	PausedMS int64 `json:"paused_ms"` // until the pause ends
}

// Failure is the body of an error response, and package semhttp sends the same form. The error is nested as in the APIs
// of OpenAI and Anthropic, so that their libraries show the message of a proxy.
type Failure struct {
	Error Error `json:"error"`
}

// Error describes why an HTTP request has failed.
type Error struct {
	Code         string `json:"code"`
	Message      string `json:"message"`
	RetryAfterMS int64  `json:"retry_after_ms,omitempty"`
	WaitReason   string `json:"wait_reason,omitempty"`
	LeaseReason  string `json:"lease_reason,omitempty"`
}
