package client

import (
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// tuple lists the destinations for the elements of an array reply. Extra elements are ignored.
type tuple []any

// pollResult is one row of the reply to SEM.POLL.
type pollResult struct {
	tag   string
	reply any // the result of the wait, in the form of a reply to SEM.ACQUIRE
}

// decode stores a reply in dest, which is a pointer or a tuple, like Scan in database/sql.
// If the reply is an error, decode returns it.
func decode(reply, dest any) error {
	if err, ok := reply.(*Error); ok {
		return err
	}
	if !assign(reply, dest) {
		return unexpectedReply(reply)
	}
	return nil
}

func unexpectedReply(reply any) error {
	return fmt.Errorf("unexpected reply from the server: %.200q", fmt.Sprint(reply))
}

// fromMillis converts a duration of the protocol, in which -1 means "never".
func fromMillis(ms int64) time.Duration {
	if ms < 0 {
		return Forever
	}
	return time.Duration(ms) * time.Millisecond
}

// assign stores a reply in dest, and reports whether the reply had the right type. If not, the value of dest is
// undefined.
func assign(reply, dest any) (ok bool) {
	if status, isStatus := reply.(resp.Simple); isStatus {
		reply = string(status)
	}
	number, isNumber := reply.(int64)
	array, isArray := reply.([]any)

	switch d := dest.(type) {
	case *any:
		*d = reply
		return true
	case *string:
		*d, ok = reply.(string)
		return ok
	case *WaitReason:
		return assign(reply, (*string)(d))
	case *LeaseReason:
		return assign(reply, (*string)(d))
	case *int64:
		*d = number
		return isNumber
	case *bool:
		*d = number == 1
		return isNumber
	case *time.Duration:
		*d = fromMillis(number)
		return isNumber
	case arrayDestination:
		return isArray && d.assign(array)
	default:
		return false
	}
}

// arrayDestination is a type that can store an array reply.
type arrayDestination interface {
	assign(array []any) bool
}

func (t tuple) assign(array []any) bool {
	if len(array) < len(t) {
		return false
	}
	for i, dest := range t {
		if !assign(array[i], dest) {
			return false
		}
	}
	return true
}

// assign reads alternating names and values.
func (f *fieldList) assign(array []any) bool {
	for pair := range slices.Chunk(array, 2) {
		var entry field
		if !assign(pair, tuple{&entry.name, &entry.value}) {
			return false
		}
		*f = append(*f, entry)
	}
	return true
}

func (info *Info) assign(array []any) bool {
	var fields fieldList
	ok := fields.assign(array)
	*info = newInfo(fields)
	return ok
}

func (r *pollResult) assign(array []any) bool {
	ok := assign(array, tuple{&r.tag, &r.reply})

	// SEM.POLL sends an error as a string, because many Redis clients fail the whole reply for a nested error.
	if text, failed := r.reply.(string); failed {
		r.reply = parseError(text)
	}
	return ok
}

func (s *Slots) assign(array []any) bool { return tuple{&s.First, &s.Last}.assign(array) }

// details is the reply to SEM.ACQUIRE or SEM.RENEW with DETAILS. A refusal has no token, and a renewal only a lease.
type details struct {
	grant
	retryAfter time.Duration
	waitReason WaitReason
}

// assign reads alternating names and values, and skips the names that it does not know.
func (d *details) assign(array []any) bool {
	if len(array) == 0 || len(array)%2 != 0 {
		return false
	}

	d.lease.reason = LeaseNone // the server omits it
	for pair := range slices.Chunk(array, 2) {
		name, ok := pair[0].(string)
		if !ok {
			return false
		}
		if dest := d.field(name); dest != nil && !assign(pair[1], dest) {
			return false
		}
	}
	return true
}

// field returns the destination for the field with this name, or nil.
func (d *details) field(name string) any {
	switch name {
	case "token":
		return &d.token
	case "slots":
		return &d.slots
	case "replayed":
		return &d.replayed
	case "operator_capacity":
		return &d.operator
	case "lease_ms":
		return &d.lease.length
	case "lease_reason":
		return &d.lease.reason
	case "retry_after_ms":
		return &d.retryAfter
	case "wait_reason":
		return &d.waitReason
	default:
		return nil
	}
}

// assign reads the reply to a renewal. It keeps the start.
func (l *lease) assign(array []any) bool {
	var d details
	ok := d.assign(array)
	l.length = d.lease.length
	l.reason = d.lease.reason
	return ok
}

func (r *Renewal) assign(array []any) bool {
	var d details
	ok := d.assign(array)
	*r = Renewal{Lease: d.lease.length, Reason: d.lease.reason}
	return ok
}

func (u *Usage) assign(array []any) bool {
	return assign(array, tuple{&u.Capacity, &u.InUse, &u.Available})
}

func (h *HolderInfo) assign(array []any) bool {
	return assign(array, tuple{&h.Holder, &h.Token, &h.Slot, &h.Permits, &h.Remaining, &h.Held, &h.Label, &h.Group, &h.Cost})
}

func (w *WaiterInfo) assign(array []any) bool {
	return assign(array, tuple{&w.Holder, &w.Permits, &w.Waited, &w.Remaining, &w.Label, &w.Group, &w.Priority, &w.Cost})
}

func (g *GroupInfo) assign(array []any) bool {
	var rate, budget Rate
	var ownRate, ownBudget int64
	ok := assign(array, tuple{
		&g.Group, &g.InUse, &g.Waiters, &g.Limit, &g.Weight,
		&g.WaitReason, &g.Paused, &g.NextStart,
		&rate.Amount, &rate.Period, &rate.Burst,
		&budget.Amount, &budget.Period, &budget.Burst, &g.BudgetAvailable,
		&g.OwnLimit, &ownRate, &ownBudget,
	})

	g.Rate = rateIfSet(rate)
	g.Budget = rateIfSet(budget)
	if ownRate > 0 {
		g.OwnRate = g.Rate
	}
	if ownBudget > 0 {
		g.OwnBudget = g.Budget
	}
	return ok
}

// arrayOf is the destination for an array whose elements all have the same type.
type arrayOf[T any] []T

func (a *arrayOf[T]) assign(array []any) bool {
	*a = make(arrayOf[T], len(array))
	for i, element := range array {
		if !assign(element, &(*a)[i]) {
			return false
		}
	}
	return true
}
