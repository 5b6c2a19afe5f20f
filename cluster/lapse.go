package cluster

import (
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// lapse is a run whose outcome nobody is going to tell: its caller was told that it is not known, and a
// snapshot was installed over it. Should somebody tell all the same, nothing is done twice.
type lapse struct {
	run   *run
	first semaphore.Ticket
}

// lapses returns the runs that have lapsed, each once.
func (q *queue) lapses() []lapse {
	q.mu.Lock()
	defer q.mu.Unlock()
	var all []lapse
	for _, f := range q.flights {
		if f.missed {
			all = q.lapsesOf(f, all)
		}
	}
	for _, f := range q.hidden {
		all = q.lapsesOf(f, all)
	}
	q.hidden = nil
	return all
}

func (q *queue) lapsesOf(f *flight, all []lapse) []lapse {
	ticket := semaphore.Ticket{Process: q.incarnation, Number: f.first}
	for _, r := range f.runs {
		if !r.lapsed && (r.again != nil || r.state.Load() == abandoned) {
			r.lapsed = true
			all = append(all, lapse{r, ticket})
		}
		ticket.Number += uint64(len(r.requests))
	}
	return all
}

// giveUp takes a flight out of the books that a snapshot hides, and of which nobody will tell any more.
// Must be called under the lock.
func (q *queue) giveUp(f *flight) {
	q.remove(f)
	for _, r := range f.runs {
		r.abandon(unknown)
	}
	q.hidden = append(q.hidden, f)
}

// lapse looks after a run that has lapsed: what it got and nobody repeats within the grace is given up.
func (ws *waits) lapse(l lapse) {
	if l.run.again != nil {
		ws.lapseAgain(l)
		return
	}
	ticket := l.first
	for _, request := range l.run.kept {
		if a, ok := request.(semaphore.Acquire); ok {
			ws.later(withdrawal(a, ticket)...)
		}
		ticket.Number++
	}
}

// lapseAgain is lapse for a run that asked again for a wait. Unless its client was told an error, it asks once
// more.
func (ws *waits) lapseAgain(l lapse) {
	w := l.run.again
	ws.mu.Lock()
	deaf, was := w.deaf, w.was
	if deaf && w.asks == l.run {
		delete(ws.adrift, w)
	}
	ws.mu.Unlock()
	if deaf {
		ws.later(append(withdrawal(w.acquire, l.first), withdrawal(w.acquire, was)...)...)
	}
}

// withdrawal gives up whatever came of a request: its place in line, or its grant.
func withdrawal(a semaphore.Acquire, t semaphore.Ticket) []semaphore.Request {
	return []semaphore.Request{
		fsm.CancelWait{Key: a.Key, Holder: a.Holder, Ticket: t},
		fsm.Revoke{Key: a.Key, Holder: a.Holder, Ticket: t},
	}
}

// hidden is told that a snapshot was installed over what became of waits: all ask again. Of those adrift
// it is not known whether they have arrived. Nobody asks for those whose clients were told so much; what is
// asking for them already is answered, or lapses.
func (ws *waits) hidden() {
	ws.mu.Lock()
	var lost, deaf []*wait
	for _, w := range ws.all {
		lost = append(lost, w)
		if w.deaf {
			deaf = append(deaf, w)
		}
	}
	for w := range ws.adrift {
		if !w.deaf {
			lost = append(lost, w)
		}
	}
	ws.drift(lost)
	for _, w := range deaf {
		ws.later(withdrawal(w.acquire, w.ticket)...)
	}
}
