package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// Queued is the reply value of an Acquire that joined the wait queue. An Event follows when the wait ends.
type Queued struct{}

// Event is the final reply to a queued Acquire.
type Event struct {
	Ticket semaphore.Ticket
	Reply  semaphore.Reply
}

// A reply is its kind (u8), followed by its fields or by a replyMessage.
const (
	replyInMessage = 0
	replyNil       = 1 // no value; followed by Reply.RetryAfter and Reply.WaitReason
	replyQueued    = 2
	replyNumber    = 3 // followed by the value and Reply.LeaseReason
	replyReleased  = 4 // the value 1; followed by Reply.Released
	replyGrant     = 5
)

// AppendReply appends the encoding of a reply, which the leader sends to a follower. It panics for a reply
// that Apply never returns.
func AppendReply(dst []byte, r semaphore.Reply) []byte {
	if r.Err != nil {
		return appendMessage(append(dst, replyInMessage), wrapError(r.Err))
	}
	if r.Released != nil {
		dst = binary.AppendVarint(append(dst, replyReleased), r.Released.Token)
		return appendText(dst, r.Released.Label)
	}

	switch v := r.Value.(type) {
	case nil:
		dst = appendDuration(append(dst, replyNil), r.RetryAfter)
		return append(dst, byte(r.WaitReason))
	case Queued:
		return append(dst, replyQueued)
	case semaphore.Number:
		dst = binary.AppendVarint(append(dst, replyNumber), int64(v))
		return append(dst, byte(r.LeaseReason))
	case *semaphore.Grant:
		return appendGrant(append(dst, replyGrant), v)
	default:
		return appendMessage(append(dst, replyInMessage), wrapValue(v))
	}
}

// DecodeReplies decodes all of data as count replies. It does not retain data.
func DecodeReplies(data []byte, count int) ([]semaphore.Reply, error) {
	if count > len(data) {
		return nil, fmt.Errorf("fsm: replies: %w", errTruncated)
	}
	r := &reader{rest: string(data)}
	replies := make([]semaphore.Reply, count)
	for i := 0; i < count && r.err == nil; i++ {
		replies[i] = r.reply()
	}
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("fsm: replies: %w", err)
	}
	return replies, nil
}

// AppendEvent appends the encoding of an event. It leaves out Ticket.Process, which the receiver passes to
// DecodeEvents.
func AppendEvent(dst []byte, e Event) []byte {
	dst = binary.AppendUvarint(dst, e.Ticket.Number)
	return AppendReply(dst, e.Reply)
}

// DecodeEvents decodes all of data as events of one process. It does not retain data.
func DecodeEvents(data []byte, process uint64) ([]Event, error) {
	var events []Event
	r := &reader{rest: string(data)}
	for len(r.rest) > 0 {
		ticket := semaphore.Ticket{Process: process, Number: r.uvar()}
		events = append(events, Event{ticket, r.reply()})
	}
	if r.err != nil {
		return nil, fmt.Errorf("fsm: events: %w", r.err)
	}
	return events, nil
}

func (r *reader) reply() semaphore.Reply {
	switch kind := r.byte(); kind {
	case replyNil:
		return semaphore.Reply{RetryAfter: r.duration(), WaitReason: semaphore.WaitReason(r.byte())}
	case replyQueued:
		return semaphore.Reply{Value: Queued{}}
	case replyNumber:
		return semaphore.Reply{Value: semaphore.Number(r.svar()), LeaseReason: semaphore.LeaseReason(r.byte())}
	case replyReleased:
		released := &semaphore.Released{Token: r.svar(), Label: r.text()}
		return semaphore.Reply{Value: semaphore.Number(1), Released: released}
	case replyGrant:
		return semaphore.Reply{Value: r.grant()}
	case replyInMessage:
		return r.replyInMessage()
	default:
		r.fail(errors.New("unknown kind of reply"))
		return semaphore.Reply{}
	}
}

func appendGrant(dst []byte, g *semaphore.Grant) []byte {
	dst = appendText(dst, g.Holder)
	dst = binary.AppendVarint(dst, g.Token)
	dst = appendDuration(dst, g.Lease)
	dst = append(dst, byte(g.Reason))
	dst = appendBool(dst, g.Replayed)
	dst = appendBool(dst, g.Reissued)
	dst = appendTicket(dst, g.Ticket)
	dst = binary.AppendUvarint(dst, g.Arrival)
	dst = binary.AppendVarint(dst, g.OperatorCapacity)

	dst = binary.AppendUvarint(dst, uint64(len(g.Slots)))
	for _, slots := range g.Slots {
		dst = binary.AppendVarint(dst, slots.First)
		dst = binary.AppendVarint(dst, slots.Last)
	}
	return dst
}

func (r *reader) grant() *semaphore.Grant {
	g := &semaphore.Grant{
		Holder:   r.text(),
		Token:    r.svar(),
		Lease:    r.duration(),
		Reason:   semaphore.LeaseReason(r.byte()),
		Replayed: r.bool(),
		Reissued: r.bool(),
		Ticket:   r.ticket(),
		Arrival:  r.uvar(),

		OperatorCapacity: r.svar(),
	}
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		g.Slots = append(g.Slots, semaphore.Range{First: r.svar(), Last: r.svar()})
	}
	return g
}

func wrapError(err error) *replyMessage {
	m := new(replyMessage)
	if !errors.As(err, &m.err) {
		panic(fmt.Sprintf("fsm: error of unknown type %T", err))
	}
	return m
}

func wrapValue(value any) *replyMessage {
	switch v := value.(type) {
	case semaphore.Usage:
		return &replyMessage{usage: &v}
	case *semaphore.Info:
		return &replyMessage{info: v}
	case *semaphore.HolderPage:
		return &replyMessage{holders: v}
	case *semaphore.WaiterPage:
		return &replyMessage{waiters: v}
	case *semaphore.GroupPage:
		return &replyMessage{groups: v}
	case *semaphore.KeyPage:
		return &replyMessage{keys: v}
	default:
		panic(fmt.Sprintf("fsm: reply of unknown type %T", value))
	}
}

func (r *reader) replyInMessage() semaphore.Reply {
	var m replyMessage
	r.message(&m)
	switch {
	case m.err != nil:
		return semaphore.Reply{Err: m.err}
	case m.usage != nil:
		return semaphore.Reply{Value: *m.usage}
	case m.info != nil:
		return semaphore.Reply{Value: m.info}
	case m.holders != nil:
		return semaphore.Reply{Value: m.holders}
	case m.waiters != nil:
		return semaphore.Reply{Value: m.waiters}
	case m.groups != nil:
		return semaphore.Reply{Value: m.groups}
	case m.keys != nil:
		return semaphore.Reply{Value: m.keys}
	default:
		r.fail(errors.New("message without a reply"))
		return semaphore.Reply{}
	}
}
