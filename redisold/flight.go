package redisold

import (
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/redisold/link"
	"github.com/semserver/semserver/redisold/script"
	"github.com/semserver/semserver/semaphore"
)

// flight is a call under way.
type flight struct {
	stamp   script.Stamp
	sent    time.Time
	items   []*item
	waiters []*waiter
	whole   bool   // nobody waits behind them
	caught  int64  // permits that it brings
	missed  tally  // that it tells of
	listed  bool   // there may have been an entry in the shared line before it
	weak    bool   // it took effect, and too few replicas have it
	takeIn  func() // what its end brings; nil: it is under way
	bound   bool   // no other may overlap with it, as far as has been looked
}

// mayJoin says that somebody may join the line by this call.
func (f *flight) mayJoin() bool {
	return slices.ContainsFunc(f.items, func(it *item) bool { return it.waiter != nil })
}

// land takes in what became of calls, in the order in which they were made: Redis keeps in mind what the latest one has
// released, so there is at most one after a call whose outcome is open.
func (d *desk) land(f *flight, takeIn func()) {
	f.takeIn = takeIn
	for len(d.flights) > 0 && d.flights[0].takeIn != nil {
		first := d.flights[0]
		d.flights = slices.Delete(d.flights, 0, 1)
		first.takeIn()
	}
}

// landed takes in what became of a step.
func (d *desk) landed(f *flight, o *script.Outcome, err error) {
	if !d.lands(f, err) {
		return
	}
	d.loop.office.saw(o.Token)
	if d.precedes(f, o) {
		d.call()
	}
	d.loop.office.metrics.expired.Add(float64(o.Ended))
	for _, w := range f.waiters {
		w.offered, w.doubted = false, false
	}
	if f.whole && len(f.waiters) > 0 && len(o.Served) == len(f.waiters) {
		d.listed = false // the call has served the last of them, and ended the entry
	}
	for i, it := range f.items {
		d.settle(f, it, o.Ops[i], o.Now)
	}
	for i, reply := range o.Served {
		d.served(f, f.waiters[i], reply)
	}
	d.dismiss(f.waiters)
	if o.Gone {
		d.dissolve()
	} else {
		d.resized(o.Capacity)
	}
	d.plan(f, o)
}

// precedes says that the next call can be made before what became of this one is taken in, because nobody
// waited, nor does now. So Redis is at work meanwhile.
func (d *desk) precedes(f *flight, o *script.Outcome) bool {
	joins := func(r script.Result) bool { return r.Joins }
	return len(d.queue) > 0 && d.line.len() == 0 && len(f.waiters) == 0 && !f.weak && !o.Gone && !slices.ContainsFunc(o.Ops, joins)
}

// lands ends a flight. It reports false when the flight did nothing, or nobody knows: then its
// requests are asked for again, or refused.
func (d *desk) lands(f *flight, err error) bool {
	d.loop.touch(d)
	f.weak = errors.Is(err, link.ErrUnreplicated)
	if err == nil || f.weak {
		d.rested = 0
		d.loop.office.metrics.landed(f)
		return true
	}
	for _, w := range f.waiters {
		w.offered = false
	}
	var refusal *semaphore.Error
	switch {
	case errors.Is(err, script.ErrVoid):
		d.loop.office.metrics.repeated.WithLabelValues("late").Inc()
		d.repeat(f)
		d.rest(brief)
	case errors.Is(err, semaphore.ErrDown):
		d.loop.office.metrics.repeated.WithLabelValues("down").Inc()
		d.repeat(f)
		d.pause()
	case errors.As(err, &refusal):
		d.refuse(f, refusal)
	default:
		d.lose(f)
	}
	return false
}

// repeat has everything asked for again that a call was to do.
func (d *desk) repeat(f *flight) {
	d.caught += f.caught
	d.missed.timeouts += f.missed.timeouts
	d.missed.waited += f.missed.waited
	d.listed = d.listed || f.listed
	d.again(f.items)
	d.dismiss(f.waiters)
}

// again puts requests back at the head of the queue. Those who do not wait for them any more get
// nothing: what they may have got is given back.
func (d *desk) again(items []*item) {
	var kept []*item
	for _, it := range items {
		a, isAcquire := it.request.(semaphore.Acquire)
		switch {
		case !it.abandoned():
			kept = append(kept, it)
		case isAcquire && it.doubtful:
			kept = append(kept, d.undo(a, it.ticket, it.waiter))
		case it.waiter != nil:
			d.ends(it.waiter, semaphore.Reply{})
		}
	}
	d.queue = append(kept, d.queue...)
	d.urgent = d.urgent || d.line.len() > 0 || d.owes()
}

// pause has the desk rest for longer each time.
func (d *desk) pause() {
	d.rested = min(max(restFor, 2*d.rested), pollEvery)
	d.rest(d.rested)
}

// rest has the desk wait a moment before its next call, which would fare as the last one did.
func (d *desk) rest(moment time.Duration) {
	d.rests = true
	d.loop.alarms.put(&d.next, time.Now().Add(moment))
}

// refuse tells that Redis refused a call. What is to be given back is tried again, and so is what an earlier
// call may have done: of that the refusal says nothing.
func (d *desk) refuse(f *flight, err *semaphore.Error) {
	var open []*item
	for _, it := range f.items {
		if it.undoes() || it.doubtful {
			open = append(open, it)
			continue
		}
		it.answer(semaphore.Reply{Err: err})
	}
	d.dismiss(f.waiters)
	d.huntIf(false)
	if d.line.len() > 0 {
		d.caught += f.caught
		d.loop.alarms.put(&d.next, time.Now().Add(pollEvery))
	}
	if len(open) > 0 {
		d.again(open)
		d.pause()
	}
}

// lose has a call asked for again whose reply will not come. Redis knows by the tickets what it did,
// and by the serial number of the next call that it is not to be carried out any more, should it still
// arrive.
func (d *desk) lose(f *flight) {
	d.loop.office.metrics.repeated.WithLabelValues("unknown").Inc()
	f.missed = tally{} // better told never than twice
	for _, it := range f.items {
		it.doubtful = true
	}
	d.offers = max(d.offers, len(f.waiters)) // so that all of them hear by the next call what this one did
	for _, w := range f.waiters {
		w.doubted = true
		if w.quits {
			w.tell(w.uncertain())
		}
	}
	d.repeat(f)
	d.pause()
}

// settle tells what became of a request.
func (d *desk) settle(f *flight, it *item, r script.Result, now int64) {
	d.loop.office.metrics.replied(it.request, r.Reply)
	_, isAcquire := it.request.(semaphore.Acquire)
	switch {
	case it.undoes():
		d.undone(it, r.Reply)
	case r.Joins:
		d.join(it, now)
	case isAcquire && r.Value == nil:
		it.answer(d.contradiction(it, r.Reply))
	case isAcquire:
		d.grant(f, it, r.Reply)
	case f.weak && changes(it.request) && r.Err == nil:
		it.answer(it.uncertain())
	default:
		it.answer(r.Reply)
	}
}

// grant tells of a grant. One that nobody waits for is given back.
func (d *desk) grant(f *flight, it *item, r semaphore.Reply) {
	g := r.Value.(*semaphore.Grant)
	a := it.request.(semaphore.Acquire)
	switch {
	case f.weak && !g.Replayed:
		d.retract(a, it.ticket, it.answer)
		return
	case f.weak:
		r = it.uncertain()
	case it.answered() && !g.Replayed:
		d.enqueue(d.undo(a, it.ticket, nil))
	}
	it.answer(r)
}

// plan decides when the next call is due that nobody asks for.
func (d *desk) plan(f *flight, o *script.Outcome) {
	d.huntIf(o.Raw)
	head := d.line.head()
	if head == nil {
		d.urgent = d.urgent || d.owes() || o.More
		d.offers, d.vain = minCandidates, false
		return
	}
	offered, served := len(f.waiters), len(o.Served)
	switch {
	case served > 0 && served == offered:
		d.offers = min(maxCandidates, 2*d.offers)
	case served > 0:
		d.offers = max(minCandidates, served)
	}
	// What is free and yet was not handed over was left to clients who work by hand. If none took it, the
	// next call gets it; but something else may be in the way of that, so there is one such call.
	vain := offered > 0 && served == 0
	fits := o.Free >= head.acquire.Permits && (!vain || !d.vain)
	d.vain = vain && fits
	d.urgent = d.urgent || o.More || fits || !d.listed || d.missed != tally{}
	wait := pollEvery
	if o.NextEnd >= 0 {
		wait = min(wait, o.NextEnd+time.Millisecond)
	}
	d.loop.alarms.put(&d.next, time.Now().Add(wait))
}
