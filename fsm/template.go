package fsm

import (
	"encoding/binary"

	"github.com/semserver/semserver/semaphore"
)

// packedTemplate is the encoding of an Acquire's template. A node cannot know which Acquire will create its semaphore,
// so each one carries the template. Only the one that creates the semaphore unpacks it.
//
// It lists the fields in the order of templateFields. Each is a bool that says whether it is set, and if so its values
// as svars. A template with a capacity and a rate takes about 25 bytes.
type packedTemplate string

const noTemplate packedTemplate = ""

// templateFields returns all fields of t by their type.
func templateFields(t *semaphore.Template) ([3]*semaphore.OptionalInt, [5]*semaphore.OptionalDuration, [4]*semaphore.OptionalRate) {
	s := &t.Settings
	return [...]*semaphore.OptionalInt{&t.Capacity, &s.GroupLimit, &s.MaxWaiters},
		[...]*semaphore.OptionalDuration{&s.Lease, &s.MaxLease, &s.MaxHold, &s.Quarantine, &s.Idle},
		[...]*semaphore.OptionalRate{&s.Rate, &s.Budget, &s.GroupRate, &s.GroupBudget}
}

// appendTemplate appends the packedTemplate of t as a text. t may be nil.
func appendTemplate(dst []byte, t *semaphore.Template) []byte {
	if t == nil {
		return appendText(dst, string(noTemplate))
	}

	packed := make([]byte, 0, 128) // stays on the stack
	numbers, durations, rates := templateFields(t)
	for _, n := range numbers {
		packed = appendBool(packed, n.Set)
		if n.Set {
			packed = binary.AppendVarint(packed, n.Value)
		}
	}
	for _, d := range durations {
		packed = appendBool(packed, d.Set)
		if d.Set {
			packed = appendDuration(packed, d.Value)
		}
	}
	for _, rate := range rates {
		packed = appendBool(packed, rate.Set)
		if rate.Set {
			packed = binary.AppendVarint(packed, rate.Amount)
			packed = appendDuration(packed, rate.Period)
			packed = binary.AppendVarint(packed, rate.Burst)
		}
	}

	dst = binary.AppendUvarint(dst, uint64(len(packed)))
	return append(dst, packed...)
}

// unpack returns the template, which is empty for noTemplate. CheckBatch does not look into templates, so a malformed
// or invalid one is an error of its request, and not of the entry.
func (p packedTemplate) unpack() (semaphore.Template, *semaphore.Error) {
	var t semaphore.Template
	if p == noTemplate {
		return t, nil
	}

	r := reader{rest: string(p)}
	numbers, durations, rates := templateFields(&t)
	for _, n := range numbers {
		n.Set = r.bool()
		if n.Set {
			n.Value = r.svar()
		}
	}
	for _, d := range durations {
		d.Set = r.bool()
		if d.Set {
			d.Value = r.duration()
		}
	}
	for _, rate := range rates {
		rate.Set = r.bool()
		if rate.Set {
			rate.Amount = r.svar()
			rate.Period = r.duration()
			rate.Burst = r.svar()
		}
	}

	if err := r.end(); err != nil {
		return t, semaphore.Errorf(semaphore.CodeInvalid, "malformed template: %v", err)
	}
	return t, t.Check()
}
