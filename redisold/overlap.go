package redisold

// worthOverlap is how many requests at least go into a call that is made while another is under way, and no fewer than
// into that one. They had better wait otherwise, and share their call with those who come meanwhile.
const worthOverlap = 100

// overlap makes the next call while one is under way, so that Redis goes from one to the next without a pause. That is
// for a crowd, and only where neither call depends on the other: nobody waits, or may have to by these calls; no two
// requests are of one client or for one holder; and nothing is asked for again.
//
// Should the two reach Redis in the wrong order, it refuses the first ([script.ErrVoid]), which is then made again.
// Should the reply to the first be lost, what it did is known by the tickets, as ever: the second is marked, so that
// releases of the first are kept in mind ([script.Step]).
func (d *desk) overlap() {
	before := d.flights[0]
	least := max(d.loop.office.crowd, len(before.items))
	if len(d.flights) > 1 || before.bound || len(d.queue) < least {
		return
	}
	if d.line.len() > 0 || d.urgent || d.rests || d.owes() || d.hunt != nil {
		return
	}
	before.bound = true // one look at a crowd is enough
	if !before.free() {
		return
	}
	if n := d.apart(before); n >= least {
		d.serve(arrange(d.take(n)))
	}
}

// free says that another call may overlap with this one.
func (f *flight) free() bool {
	for _, it := range f.items {
		if !it.free() {
			return false
		}
	}
	return len(f.waiters) == 0 && f.caught == 0
}

// free says that the request gets its answer by one call, whatever becomes of others.
func (i *item) free() bool {
	return i.errand != nil && i.waiter == nil && !i.doubtful && shares(i.request)
}

// apart is how many at the head of the queue have nothing to do with a call, and share the next one. The rest of a run
// of which a part is in flight need not be the first in the queue: a call that is made again goes before it.
func (d *desk) apart(f *flight) int {
	clients, holders := make(map[*errand]bool, len(f.items)), make(map[string]bool, len(f.items))
	for _, it := range f.items {
		clients[it.errand], holders[it.holder()] = true, true
	}
	n := 0
	for n < len(d.queue) && n < maxOps && d.queue[n].free() && !clients[d.queue[n].errand] && !holders[d.queue[n].holder()] {
		n++
	}
	return d.entire(n)
}
