package fsm

import (
	"math"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// grant is the permits of one holder. Snapshots share it, so modify it only through State.updateGrant.
type grant struct {
	storedGrant

	// The grant's slots are in oneRange if they are contiguous, which is the usual case and needs no allocation.
	// Otherwise they are in extra. They never change.
	// Invariant: a slot belongs to at most one grant or quarantine.
	oneRange [1]semaphore.Range
	extra    *grantExtra // usually nil

	index int32  // its heap index in semState.grants
	epoch uint32 // see State.epoch
}

// grantExtra holds what few grants need. In grant itself, it would cost every holder 16 more bytes.
// It does not change once the grant is issued.
type grantExtra struct {
	scattered []semaphore.Range // nil if the slots are contiguous
	cost      int64
}

// newGrant returns a grant without permits. It copies the texts.
func newGrant(holder, group, owner, label string, cost int64) *grant {
	g := new(grant)
	g.setCost(cost)
	g.text = concat(holder, group, owner, label)
	g.holderSize = uint16(len(holder))
	g.groupSize = uint16(len(group))
	g.ownerSize = uint16(len(owner))
	return g
}

// maxText is the longest holder, group or owner that a grant or a waiter can store. The protocol's limit is lower.
const maxText = math.MaxUint16

// concat joins the four strings of a grant or a waiter into one new string. Separate fields would add 48 bytes to the
// roughly 220 that a holder costs (TestHolderTakesLittleMemory).
//
// The arguments may point into a log entry, which the state must not refer to. So concat cannot use the operator +,
// which returns an operand without copying it if the others are empty.
func concat(holder, group, owner, label string) string {
	var b strings.Builder
	b.Grow(len(holder) + len(group) + len(owner) + len(label))
	b.WriteString(holder)
	b.WriteString(group)
	b.WriteString(owner)
	b.WriteString(label)
	return b.String()
}

func (g *grant) holder() string { return g.text[:g.holderSize] }
func (g *grant) group() string  { return g.text[g.holderSize:][:g.groupSize] }
func (g *grant) owner() string  { return g.text[g.holderSize:][g.groupSize:][:g.ownerSize] }
func (g *grant) label() string  { return g.text[g.holderSize:][g.groupSize:][g.ownerSize:] }

// deadline returns when the grant expires or is revoked.
func (g *grant) deadline() Time {
	if g.revokeAt != 0 {
		return min(g.end, g.revokeAt)
	}
	return g.end
}

func (g *grant) Before(other *grant) bool {
	if g.deadline() != other.deadline() {
		return g.deadline() < other.deadline()
	}
	return g.token < other.token
}

func (g *grant) HeapIndex() *int32 { return &g.index }

func (g *grant) permits() int64 { return width(g.slots()) }

// slots returns the grant's slots. Replies share them, so they must not be modified.
func (g *grant) slots() []semaphore.Range {
	if g.extra != nil && g.extra.scattered != nil {
		return g.extra.scattered
	}
	return g.oneRange[:]
}

func (g *grant) setSlots(slots []semaphore.Range) {
	if len(slots) == 1 {
		g.oneRange[0] = slots[0]
		return
	}
	g.extra = &grantExtra{scattered: slots, cost: g.cost()}
}

// cost returns the estimate that the grant took from the budgets.
func (g *grant) cost() int64 {
	if g.extra == nil {
		return 1
	}
	return g.extra.cost
}

// setCost must be called before setSlots.
func (g *grant) setCost(cost int64) {
	if cost != 1 {
		g.extra = &grantExtra{cost: cost}
	}
}

// answers reports whether the grant was made for the request with ticket t, and has not been replayed or renewed since.
func (g *grant) answers(t semaphore.Ticket) bool { return g.ticket == t && t != semaphore.Ticket{} }

// markDelivered records that the holder knows of the grant, which can then no longer be revoked.
func markDelivered(g *grant) {
	g.ticket = semaphore.Ticket{}
	g.revokeAt = 0
}
