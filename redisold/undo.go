package redisold

import (
	"time"

	"github.com/semserver/semserver/redisold/script"
	"github.com/semserver/semserver/semaphore"
)

// undoFor is how long it is tried to give back what somebody may have got. The lease of a grant that
// Redis does not let us give back ends it.
const undoFor = time.Minute

// undo is the request that gives back what an Acquire got, if it got anything; w, if there is one, is
// told then that it got nothing.
func (d *desk) undo(a semaphore.Acquire, t semaphore.Ticket, w *waiter) *item {
	d.loop.office.metrics.givenBack.Inc()
	return &item{request: script.GiveBack{Key: a.Key, Holder: a.Holder, Ticket: t}, since: time.Now(), waiter: w}
}

// retract gives a grant back that too few replicas know of, and tells then that nothing was granted, or
// that this is not certain. That the grant was taken back, no replica need know: one that is promoted
// without having heard of it keeps the permit from others until the lease ends, and nobody holds too many.
func (d *desk) retract(a semaphore.Acquire, t semaphore.Ticket, tell func(semaphore.Reply)) {
	it := d.undo(a, t, nil)
	it.then = func(gave semaphore.Reply) {
		if gave.Value != semaphore.Number(1) {
			tell(it.uncertain())
			return
		}
		tell(semaphore.Reply{Err: semaphore.Errorf(semaphore.CodeDown, "too few replicas have acknowledged in time; the grant was taken back")})
	}
	d.enqueue(it)
}

// undone goes on behind a request that gave back what somebody got, or found that it got nothing.
func (d *desk) undone(it *item, r semaphore.Reply) {
	if w := it.waiter; w != nil {
		w.offered, w.doubted = false, false
		d.depart(w, semaphore.Reply{})
	}
	it.happened(r)
}

// lookAtUndo tells whoever waits for the outcome that it is not known in time, and reports whether it is
// tried no longer.
func (d *desk) lookAtUndo(it *item, age time.Duration) bool {
	w := it.waiter
	if age >= min(d.loop.office.hold, undoFor) {
		it.happened(it.uncertain())
		if w != nil {
			w.tell(w.uncertain())
		}
	}
	if age < undoFor {
		return false
	}
	if w != nil {
		w.offered, w.doubted = false, false
		d.depart(w, semaphore.Reply{})
	}
	return true
}

// happened goes on with what waits for a request that undoes, once.
func (i *item) happened(r semaphore.Reply) {
	if then := i.then; then != nil {
		i.then = nil
		then(r)
	}
}

// withhold has a waiter leave the line: when it may have got something, by giving that back first.
func (d *desk) withhold(w *waiter) *item {
	if !w.doubted {
		d.depart(w, semaphore.Reply{})
		return nil
	}
	w.leaving, w.offered = true, true
	it := d.undo(w.acquire, w.ticket, w)
	d.queue = append([]*item{it}, d.queue...)
	d.attend(it)
	d.loop.touch(d)
	return it
}
