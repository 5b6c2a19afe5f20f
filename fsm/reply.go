package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// Queued is the reply value of an Acquire that joined the wait queue. An Event follows when the wait ends.
type Queued struct{}

// Event is the final reply to a queued Acquire.
type Event struct {
	Ticket semaphore.Ticket
	Reply  semaphore.Reply
}

// The encoded kinds of replies. Never reuse a number.
const (
	replyError   = 0
	replyNil     = 1
	replyQueued  = 2
	replyNumber  = 3
	replyGrant   = 4
	replyUsage   = 5
	replyInfo    = 6
	replyHolders = 7
	replyWaiters = 8
	replyKeys    = 9

	replyGrantWithArrival = 10

	replyGroups   = 11
	replyExtended = 12 // another reply follows, and then its extension
	replyReleased = 13 // the number 1, with Reply.Released
	replyRetry    = 14 // nil, with Reply.RetryAfter
)

// AppendReply appends the encoding of a reply, which the leader sends to a follower. It panics for a reply
// that Apply never returns.
func AppendReply(dst []byte, r semaphore.Reply) []byte {
	if r.Err != nil {
		return appendError(dst, r.Err)
	}
	if g := r.Released; g != nil {
		return appendText(appendNumbers(append(dst, replyReleased), g.Token), g.Label)
	}
	if r.RetryAfter != 0 {
		return appendNumbers(append(dst, replyRetry), int64(r.RetryAfter))
	}
	numbers, texts := extension(r.Value)
	if allZero(numbers) && allZero(texts) {
		return appendValue(dst, r.Value)
	}
	dst = appendValue(append(dst, replyExtended), r.Value)
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, *n)
	}
	for _, text := range texts {
		dst = appendText(dst, *text)
	}
	return dst
}

// extension returns the fields of a reply that are sent only if one of them is set.
func extension(value any) (numbers []*int64, texts []*string) {
	switch v := value.(type) {
	case *semaphore.Info:
		numbers = []*int64{(*int64)(&v.NextStart), (*int64)(&v.Paused), &v.Groups}
	case *semaphore.HolderPage:
		for i := range v.Rows {
			texts = append(texts, &v.Rows[i].Group)
		}
	case *semaphore.WaiterPage:
		for i := range v.Rows {
			texts = append(texts, &v.Rows[i].Group)
		}
	}
	return numbers, texts
}

func allZero[T comparable](fields []*T) bool {
	var zero T
	return !slices.ContainsFunc(fields, func(field *T) bool { return *field != zero })
}

func appendValue(dst []byte, value any) []byte {
	switch v := value.(type) {
	case nil:
		return append(dst, replyNil)
	case Queued:
		return append(dst, replyQueued)
	case semaphore.Number:
		return binary.AppendVarint(append(dst, replyNumber), int64(v))
	case *semaphore.Grant:
		if v.Arrival != 0 {
			return binary.AppendUvarint(appendGrant(append(dst, replyGrantWithArrival), v), v.Arrival)
		}
		return appendGrant(append(dst, replyGrant), v)
	case semaphore.Usage:
		return appendNumbers(append(dst, replyUsage), v.Capacity, v.InUse, v.Available)
	case *semaphore.Info:
		return appendInfo(append(dst, replyInfo), v)
	case *semaphore.HolderPage, *semaphore.WaiterPage, *semaphore.GroupPage, *semaphore.KeyPage:
		return appendListing(dst, v)
	}
	panic(fmt.Sprintf("fsm: reply of unknown type %T", value))
}

func appendError(dst []byte, err error) []byte {
	var e *semaphore.Error
	if !errors.As(err, &e) {
		panic(fmt.Sprintf("fsm: error of unknown type %T", err))
	}
	return appendText(appendText(append(dst, replyError), string(e.Code)), e.Message)
}

func appendGrant(dst []byte, g *semaphore.Grant) []byte {
	dst = appendRanges(appendNumbers(appendText(dst, g.Holder), g.Token), g.Slots)
	dst = appendNumbers(dst, int64(g.Lease))
	return appendTicket(appendBool(dst, g.Replayed), g.Ticket)
}

func appendInfo(dst []byte, i *semaphore.Info) []byte {
	dst = appendText(dst, i.Name)
	for _, n := range infoNumbers(i) {
		dst = binary.AppendVarint(dst, *n)
	}
	dst = appendSettings(dst, i.Settings)
	dst = appendBool(dst, i.NextExpiry.Set)
	return binary.AppendVarint(dst, int64(i.NextExpiry.Value))
}

// infoNumbers returns the numbers of an Info in the order of their encoding.
func infoNumbers(i *semaphore.Info) []*int64 {
	c := &i.Counters
	return []*int64{
		&i.Capacity, &i.InUse, &i.Available, &i.Excess, &i.Quarantined, &i.Missing, &i.Surplus, &i.FencingRows,
		&i.Holders, &i.Waiters, &i.LostNodeWaiters, (*int64)(&i.OldestWait), &i.LastToken,
		&c.GrantsImmediate, &c.GrantsWaited, &c.Refused, &c.WaitTimeouts, (*int64)(&c.WaitTotal),
		&c.Releases, &c.Renewals, &c.Expirations, &c.Reconciled, (*int64)(&c.HeldTotal),
	}
}

func appendListing(dst []byte, page any) []byte {
	switch p := page.(type) {
	case *semaphore.HolderPage:
		dst = appendPage(append(dst, replyHolders), p.Next, len(p.Rows))
		for _, r := range p.Rows {
			dst = appendNumbers(appendText(dst, r.Holder), r.Token, r.Slot, r.Permits, int64(r.Remaining), int64(r.Held))
			dst = appendText(dst, r.Label)
		}
	case *semaphore.WaiterPage:
		dst = appendPage(append(dst, replyWaiters), p.Next, len(p.Rows))
		for _, r := range p.Rows {
			dst = appendNumbers(appendText(dst, r.Holder), r.Permits, int64(r.Waited), int64(r.Remaining))
			dst = appendText(dst, r.Label)
		}
	case *semaphore.GroupPage:
		dst = appendPage(append(dst, replyGroups), p.Next, len(p.Rows))
		for _, r := range p.Rows {
			dst = appendNumbers(appendText(dst, r.Group), r.InUse, r.Waiters, r.Limit, r.Weight)
		}
	case *semaphore.KeyPage:
		dst = appendPage(append(dst, replyKeys), p.Next, len(p.Keys))
		for _, key := range p.Keys {
			dst = appendText(dst, key)
		}
	}
	return dst
}

// AppendEvent appends the encoding of an event, without its process.
func AppendEvent(dst []byte, e Event) []byte {
	return AppendReply(binary.AppendUvarint(dst, e.Ticket.Number), e.Reply)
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

// DecodeReplies decodes all of data as count replies. It does not retain data.
func DecodeReplies(data []byte, count int) ([]semaphore.Reply, error) {
	if count > len(data) {
		return nil, errTruncated
	}
	r := &reader{rest: string(data)}
	replies := make([]semaphore.Reply, count)
	for i := range replies {
		replies[i] = r.reply()
	}
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("fsm: replies: %w", err)
	}
	return replies, nil
}

func (r *reader) reply() semaphore.Reply {
	switch kind := r.byte(); kind {
	case replyError:
		return semaphore.Reply{Err: &semaphore.Error{Code: semaphore.Code(r.text()), Message: r.text()}}
	case replyReleased:
		return semaphore.Reply{Value: semaphore.Number(1), Released: &semaphore.Released{Token: r.svar(), Label: r.text()}}
	case replyRetry:
		return semaphore.Reply{RetryAfter: r.duration()}
	case replyExtended:
		value := r.value(r.byte())
		numbers, texts := extension(value)
		for _, n := range numbers {
			*n = r.svar()
		}
		for _, text := range texts {
			*text = r.text()
		}
		return semaphore.Reply{Value: value}
	default:
		return semaphore.Reply{Value: r.value(kind)}
	}
}

func (r *reader) value(kind byte) (value any) {
	switch kind {
	case replyNil:
	case replyQueued:
		value = Queued{}
	case replyNumber:
		value = semaphore.Number(r.svar())
	case replyGrant:
		value = r.grantReply()
	case replyGrantWithArrival:
		g := r.grantReply()
		g.Arrival = r.uvar()
		value = g
	case replyUsage:
		value = semaphore.Usage{Capacity: r.svar(), InUse: r.svar(), Available: r.svar()}
	case replyInfo:
		value = r.info()
	case replyHolders:
		value = r.holderPage()
	case replyWaiters:
		value = r.waiterPage()
	case replyGroups:
		value = r.groupPage()
	case replyKeys:
		value = r.keyPage()
	default:
		r.fail("unknown kind of reply")
	}
	return value
}

func (r *reader) grantReply() *semaphore.Grant {
	g := &semaphore.Grant{Holder: r.text(), Token: r.svar()}
	n := r.length()
	g.Slots = slices.Grow(g.Slots, n)
	for range n {
		first := int64(r.uvar())
		g.Slots = append(g.Slots, semaphore.Range{First: first, Last: first + int64(r.uvar())})
	}
	g.Lease, g.Replayed, g.Ticket = r.duration(), r.bool(), r.ticket()
	return g
}

func (r *reader) info() *semaphore.Info {
	i := &semaphore.Info{Name: r.text()}
	for _, n := range infoNumbers(i) {
		*n = r.svar()
	}
	i.Settings = r.settings()
	i.NextExpiry = semaphore.OptionalDuration{Set: r.bool(), Value: r.duration()}
	return i
}

// page reads the cursor and the length of a listing.
func (r *reader) page() (next uint64, rows int) {
	next, n := r.uvar(), r.svar()
	if n < 0 || n > int64(len(r.rest)) {
		r.fail("more rows than bytes")
		return 0, 0
	}
	return next, int(n)
}

func (r *reader) holderPage() *semaphore.HolderPage {
	next, n := r.page()
	p := &semaphore.HolderPage{Next: next, Rows: rows[semaphore.HolderRow](n)}
	for i := range p.Rows {
		p.Rows[i] = semaphore.HolderRow{
			Holder: r.text(), Token: r.svar(), Slot: r.svar(), Permits: r.svar(),
			Remaining: r.duration(), Held: r.duration(), Label: r.text(),
		}
	}
	return p
}

func (r *reader) waiterPage() *semaphore.WaiterPage {
	next, n := r.page()
	p := &semaphore.WaiterPage{Next: next, Rows: rows[semaphore.WaiterRow](n)}
	for i := range p.Rows {
		p.Rows[i] = semaphore.WaiterRow{
			Holder: r.text(), Permits: r.svar(), Waited: r.duration(),
			Remaining: r.duration(), Label: r.text(),
		}
	}
	return p
}

func (r *reader) groupPage() *semaphore.GroupPage {
	next, n := r.page()
	p := &semaphore.GroupPage{Next: next, Rows: rows[semaphore.GroupRow](n)}
	for i := range p.Rows {
		p.Rows[i] = semaphore.GroupRow{Group: r.text(), InUse: r.svar(), Waiters: r.svar(), Limit: r.svar(), Weight: r.svar()}
	}
	return p
}

func (r *reader) keyPage() *semaphore.KeyPage {
	next, n := r.page()
	p := &semaphore.KeyPage{Next: next, Keys: rows[string](n)}
	for i := range p.Keys {
		p.Keys[i] = r.text()
	}
	return p
}

// rows returns a slice of n items, or nil for 0.
func rows[T any](n int) []T {
	if n == 0 {
		return nil
	}
	return make([]T, n)
}
