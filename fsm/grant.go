package fsm

import (
	"math"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// grant is the permits of one holder. Snapshots share it, so modify it only through State.updateGrant.
type grant struct {
	storedGrant
	one   [1]semaphore.Range // its slots, in the common case that they are one range
	more  *[]semaphore.Range // its slots otherwise
	index int32              // in sem.grants
	epoch uint32
}

const (
	originImmediate origin = iota
	originQueue
	originReissue
)

// maxText is the longest holder, group or owner that a grant can store. The protocol's limit is lower.
const maxText = math.MaxUint16

// newGrant returns a grant without permits. It copies the texts.
func newGrant(holder, group, owner, label string) *grant {
	g := new(grant)
	g.text = concat(holder, group, owner, label)
	g.holderSize = uint16(len(holder))
	g.groupSize = uint16(len(group))
	g.ownerSize = uint16(len(owner))
	return g
}

func (g *grant) holder() string { return g.text[:g.holderSize] }
func (g *grant) group() string  { return g.text[g.holderSize:][:g.groupSize] }
func (g *grant) owner() string  { return g.text[g.holderSize:][g.groupSize:][:g.ownerSize] }
func (g *grant) label() string  { return g.text[g.holderSize:][g.groupSize:][g.ownerSize:] }

// deadline returns when the grant expires or is revoked.
func (g *grant) deadline() Time {
	if g.revokeAt != 0 && g.revokeAt < g.end {
		return g.revokeAt
	}
	return g.end
}

func (g *grant) before(other *grant) bool {
	a, b := g.deadline(), other.deadline()
	if a != b {
		return a < b
	}
	return g.token < other.token
}

func (g *grant) heapIndex() *int32 { return &g.index }

func (g *grant) permits() int64 { return width(g.slots()) }

// slots returns the grant's slots. Replies share them, so they must not be modified.
func (g *grant) slots() []semaphore.Range {
	if g.more != nil {
		return *g.more
	}
	return g.one[:]
}

func (g *grant) setSlots(slots []semaphore.Range) {
	if len(slots) == 1 {
		g.one[0] = slots[0]
		return
	}
	many := slots // a separate variable, so that only this path allocates
	g.more = &many
}

// concat returns holder+group+owner+label in a new allocation, even if three of them are empty.
func concat(holder, group, owner, label string) string {
	var b strings.Builder
	b.Grow(len(holder) + len(group) + len(owner) + len(label))
	b.WriteString(holder)
	b.WriteString(group)
	b.WriteString(owner)
	b.WriteString(label)
	return b.String()
}

// answers reports whether the grant is the reply to a request, and has not been replayed or renewed since.
func (g *grant) answers(t semaphore.Ticket) bool { return g.ticket == t && t != semaphore.Ticket{} }

// markDelivered records that the holder knows of the grant, which can then no longer be revoked.
func markDelivered(g *grant) { g.ticket, g.revokeAt = semaphore.Ticket{}, 0 }
