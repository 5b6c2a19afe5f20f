package fsm

import (
	"strings"
	"unsafe"

	"github.com/semserver/semserver/semaphore"
)

// grant is one holder's permits. Snapshots read it while later entries are applied: one of an older
// epoch is copied before it is changed (sem.edit). Only place is not for snapshots.
type grant struct {
	text       string // the holder's id, then the label; it belongs to this grant alone
	token      int64
	granted    Time
	end        Time               // of the lease; never: it does not end
	length     int64              // of the lease as last given, before MAXHOLD cut it; persist: for ever
	revokeAt   Time               // 0, or when it is given back because its node was lost before it was made
	ticket     semaphore.Ticket   // of the request that it answers; none once it was replayed or renewed
	one        [1]semaphore.Range // its slots, in the common case that they are one range
	more       *[]semaphore.Range // its slots otherwise
	index      int32              // in sem.grants
	epoch      uint32
	holderSize uint16
	origin     origin
}

// origin records how a grant was made, and thus which counter a revocation decrements.
type origin byte

const (
	originImmediate origin = iota
	originQueue
	originReissue
)

// shortText is how long a text may be to stand in the allocation of its grant.
const shortText = 32

// newGrant returns a grant without permits that has its own copy of the texts. Most are short, and
// stand behind the grant: one allocation instead of two, for each holder there is.
func newGrant(holder, label string) *grant {
	size := len(holder) + len(label)
	if size == 0 || size > shortText {
		return &grant{text: concat(holder, label), holderSize: uint16(len(holder))}
	}
	g := new(struct {
		grant
		bytes [shortText]byte
	})
	copy(g.bytes[copy(g.bytes[:], holder):], label)
	// From here on nobody changes these bytes, and whoever has the string keeps all of g.
	g.text, g.holderSize = unsafe.String(&g.bytes[0], size), uint16(len(holder))
	return &g.grant
}

func (g *grant) holder() string { return g.text[:g.holderSize] }
func (g *grant) label() string  { return g.text[g.holderSize:] }

// deadline is when the grant ends by itself.
func (g *grant) deadline() Time {
	if g.revokeAt != 0 && g.revokeAt < g.end {
		return g.revokeAt
	}
	return g.end
}

func (g *grant) before(other *grant) bool {
	mine, its := g.deadline(), other.deadline()
	if mine != its {
		return mine < its
	}
	return g.token < other.token
}

func (g *grant) heapIndex() *int32 { return &g.index }

func (g *grant) permits() int64 { return width(g.slots()) }

// slots are never changed once they are set: replies share them.
func (g *grant) slots() []semaphore.Range {
	if g.more != nil {
		return *g.more
	}
	return g.one[:]
}

// setSlots sets the slots.
func (g *grant) setSlots(slots []semaphore.Range) {
	if len(slots) == 1 {
		g.one[0] = slots[0]
		return
	}
	many := slots
	g.more = &many
}

func (g *grant) clone(epoch uint32) *grant {
	c := newGrant(g.holder(), g.label())
	text := c.text
	*c = *g
	c.text, c.epoch = text, epoch
	return c
}

// concat stores two texts in one allocation of their own.
func concat(holder, label string) string {
	var b strings.Builder
	b.Grow(len(holder) + len(label))
	b.WriteString(holder)
	b.WriteString(label)
	return b.String()
}

// answers reports whether the grant is the reply to a request, and has not been replayed or renewed since.
func (g *grant) answers(t semaphore.Ticket) bool { return g.ticket == t && t != semaphore.Ticket{} }

// markDelivered notes that somebody has been told of the grant: it is not given back as undelivered.
func markDelivered(g *grant) { g.ticket, g.revokeAt = semaphore.Ticket{}, 0 }
