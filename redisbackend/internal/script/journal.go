package script

import (
	"encoding/binary"
	"errors"
	"math"
)

// A Journal is what a call has stored in Redis, or has read there. A server that keeps its journals can put a semaphore
// back after Redis has lost it.
type Journal struct {
	// Stamp orders the call among all others on the same data; see gate.lua.
	Stamp int64

	// Before and After are the semaphore's state around the call. If Before is the After of the server's previous
	// call, nobody else has changed the semaphore in between.
	Before, After State

	// Records are the grants that the call has written or read, in that order. Ended has those that it has removed.
	Records []Record
	Ended   []Fence

	// AllEnded means that the call has deleted the semaphore. Records and Ended have only what followed.
	AllEnded bool
	// Unaccounted means that grants may have begun or ended without a sign in the journal. Either a key is lost, or the
	// call is a repeat, and After and Records are newer than Stamp.
	Unaccounted bool
}

// A Fence identifies a grant by its token and its lowest slot.
type Fence struct {
	Token int64
	Slot  int
}

// A Record is a grant as Redis stores it.
type Record struct {
	member string // its name in the ZSET of holders
	packed string // see record.lua
}

// The positions in a record.
const (
	tokenOffset = 4*8 + 2 + 1 + 4
	slotOffset  = tokenOffset + 8
	minRecord   = slotOffset + 4
)

// IsZero reports whether r is the zero value. The other methods need a real record.
func (r Record) IsZero() bool { return r.packed == "" }

// Size returns the length of the record in bytes.
func (r Record) Size() int { return len(r.member) + len(r.packed) }

// Holder returns the ID of the grant's holder.
func (r Record) Holder() string { return holderOf(r.member) }

// IsPersistent reports whether the grant has no lease.
func (r Record) IsPersistent() bool {
	return binary.LittleEndian.Uint64([]byte(r.packed[:8])) == math.Float64bits(math.Inf(1))
}

// Fence returns the grant's token and lowest slot.
func (r Record) Fence() Fence {
	slot := binary.LittleEndian.Uint32([]byte(r.packed[slotOffset:minRecord]))
	return Fence{Token: readDouble(r.packed, tokenOffset), Slot: int(slot)}
}

// fixedStrings is the number of strings in a reply before the records; see reply.lua.
const fixedStrings = 3

// ErrBadRecord means that a journal has a record that no version of the library has written.
var ErrBadRecord = errors.New("a grant's record is damaged")

// read takes the states and the records from the strings of a reply.
func (j *Journal) read(texts []string) error {
	j.Before = State(texts[1])
	j.After = State(texts[2])

	j.Records = make([]Record, 0, (len(texts)-fixedStrings)/2)
	for i := fixedStrings; i+1 < len(texts); i += 2 {
		record := Record{member: texts[i], packed: texts[i+1]}
		if len(record.packed) < minRecord || record.Fence().Slot > maxSlot {
			return ErrBadRecord
		}
		j.Records = append(j.Records, record)
	}
	return nil
}

// maxSlot is above every real slot. Raw holders can get slots beyond MaxCapacity.
const maxSlot = 100 * MaxCapacity

func (d *decoder) end() Fence { return Fence{Token: d.int(), Slot: int(d.int())} }

func (d *decoder) allEnded(j *Journal) {
	*j = Journal{Stamp: j.Stamp, AllEnded: d.bool()}
}
