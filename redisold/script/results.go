package script

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// ReadServe reads the reply to the call of a step. ErrVoid: it did nothing.
func ReadServe(s *Step, raw any) (*Outcome, error) {
	r, err := open(raw)
	if err != nil {
		return nil, err
	}
	o := &Outcome{Now: r.number(), Capacity: r.number(), Token: r.number(), NextEnd: -1}
	if next := r.number(); next >= 0 {
		o.NextEnd = duration(next)
	}
	o.Free = r.number()
	marks := r.number()
	o.More, o.Raw, o.Ended = marks&1 != 0, marks&2 != 0, marks>>2
	if o.Gone = o.Capacity < 0; o.Gone {
		o.Capacity = 0
	}
	served := int(r.number())
	o.Ops = make([]Result, len(s.Ops))
	for i := 0; i < len(s.Ops) && r.err == nil; {
		i += r.results(s.Ops[i:], o.Ops[i:])
	}
	o.Served = make([]semaphore.Reply, min(served, len(s.Candidates)))
	for i := range o.Served {
		c := &s.Candidates[i]
		o.Served[i] = r.result(r.number(), &Op{Request: *c.Acquire, Ticket: c.Ticket}).Reply
	}
	return o, r.err
}

// results reads the next part of the reply, which is about one op or several, and returns how many. The last
// ones may be missing where the reply is broken.
func (r *reply) results(ops []Op, results []Result) int {
	code := r.number()
	if code != codeGrants && code != codeAlike {
		results[0] = r.result(code, &ops[0])
		return 1
	}
	n := int(r.number())
	if n < 1 || n > len(ops) {
		r.fail("it is about " + strconv.Itoa(n) + " requests, and there are " + strconv.Itoa(len(ops)))
		return len(ops)
	}
	if code == codeGrants {
		r.grants(ops[:n], results)
		return n
	}
	same := r.number()
	for i := range n {
		results[i] = r.result(same, &ops[i])
	}
	return n
}

// grants reads what ops were granted together, one permit each.
func (r *reply) grants(ops []Op, results []Result) {
	token, left := r.number(), duration(r.number())
	slots := r.places(len(ops))
	grants := make([]semaphore.Grant, len(ops))
	for i := range ops {
		a, _ := ops[i].Request.(semaphore.Acquire)
		grants[i] = semaphore.Grant{Holder: a.Holder, Ticket: ops[i].Ticket, Token: token + int64(i), Lease: left, Slots: slots[i : i+1 : i+1]}
		results[i] = Result{Reply: semaphore.Reply{Value: &grants[i]}}
	}
}

// places reads the first of n slots in order, or a list of all.
func (r *reply) places(n int) []semaphore.Range {
	slots := make([]semaphore.Range, n)
	switch v := r.next().(type) {
	case int64:
		for i := range slots {
			slots[i] = semaphore.Range{First: v + int64(i), Last: v + int64(i)}
		}
	case string:
		for i := range slots {
			var text string
			text, v, _ = strings.Cut(v, " ")
			place, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				r.fail("slots: " + err.Error())
			}
			slots[i] = semaphore.Range{First: place, Last: place}
		}
	default:
		r.fail(fmt.Sprintf("got a %T, want slots", v))
	}
	return slots
}

// result reads the rest of the reply to one op.
func (r *reply) result(code int64, op *Op) Result {
	a, isAcquire := op.Request.(semaphore.Acquire)
	switch {
	case code == codeNo && isAcquire:
		return Result{}
	case code == codeNo, code == codeYes:
		return Result{Reply: semaphore.Reply{Value: semaphore.Number(code)}}
	case code == codeNumber:
		return Result{Reply: semaphore.Reply{Value: semaphore.Number(r.number())}}
	case code == codeJoins:
		return Result{Joins: true}
	case code == codeGrant, code == codeReplay:
		return Result{Reply: semaphore.Reply{Value: r.grant(&a, op.Ticket, code == codeReplay)}}
	}
	return Result{Reply: semaphore.Reply{Err: r.refusal(code, asked{permits: a.Permits, lease: op.lease()})}}
}

func (op *Op) lease() time.Duration {
	switch q := op.Request.(type) {
	case semaphore.Acquire:
		return q.Lease
	case semaphore.Renew:
		return q.Lease
	}
	return 0
}

func (r *reply) grant(a *semaphore.Acquire, t semaphore.Ticket, replayed bool) *semaphore.Grant {
	g := &semaphore.Grant{Holder: a.Holder, Ticket: t, Replayed: replayed, Token: r.number(), Lease: semaphore.Persist}
	if left := r.number(); left >= 0 {
		g.Lease = duration(left)
	}
	g.Slots = r.slots()
	return g
}

// slots reads places as the scripts keep them: "3", or "0-4,7".
func (r *reply) slots() []semaphore.Range {
	text := r.text()
	if text == "" {
		return nil
	}
	ranges := make([]semaphore.Range, 0, 1+strings.Count(text, ","))
	for one := range strings.SplitSeq(text, ",") {
		first, last, several := strings.Cut(one, "-")
		if !several {
			last = first
		}
		f, err := strconv.ParseInt(first, 10, 64)
		if err != nil {
			r.fail("slots: " + err.Error())
		}
		l, err := strconv.ParseInt(last, 10, 64)
		if err != nil {
			r.fail("slots: " + err.Error())
		}
		ranges = append(ranges, semaphore.Range{First: f, Last: l})
	}
	return ranges
}
