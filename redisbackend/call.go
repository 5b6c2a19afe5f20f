package redisbackend

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// Key implements conn.Call.
func (w *worker) Key() string { return w.routingKey }

// Args implements conn.Call. It starts a call with the pending ops, or repeats an unresolved one.
func (w *worker) Args(now int64) []any {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unresolved {
		w.takeOps()
		releasesFirst(w.inFlight)
		w.call.Number, w.call.Acknowledged, w.callDue = w.env.sequence.Add(1), 0, false
		if len(w.waiters) > 0 {
			w.call.Acknowledged = w.acknowledged
		}
	}
	w.sentAt = time.Now()
	w.call.Deadline, w.call.TokenFloor, w.call.Ops = w.env.callDeadline(now), w.env.tokenFloor.Load(), w.call.Ops[:0]
	for _, o := range w.inFlight {
		if o.finished {
			o.Request = nil // it must not take effect long after its client was answered
		} else if o.wait != nil {
			o.Waited = w.sentAt.Sub(o.wait.began)
		}
		o.sent = true
		w.call.Ops = append(w.call.Ops, &o.Op)
	}
	return w.session.Command(&w.call)
}

// takeOps moves the ops of the next call to inFlight. The cleanup goes first, so that a client sees its effect unless
// there is a backlog. It leaves up to half of the call to clients, because one disconnect can add 100,000 Leaves.
func (w *worker) takeOps() {
	forClients := min(len(w.pending), script.MaxOps/2)
	n := min(len(w.cleanup), script.MaxOps-forClients)
	w.inFlight = append(w.inFlight, w.cleanup[:n]...)
	clear(w.cleanup[:n])
	w.cleanup = w.cleanup[n:] // moving the rest to the front would take quadratic time
	if len(w.cleanup) > 0 {
		w.backlogAt = time.Now()
	}

	n = min(len(w.pending), script.MaxOps-n)
	w.inFlight = append(w.inFlight, w.pending[:n]...)
	w.pending = slices.Delete(w.pending, 0, n)
}

// Done implements conn.Call.
func (w *worker) Done(text string, err error) {
	w.mu.Lock()
	defer w.unlockAndSubmit()
	w.submitted = false
	if w.wakeTimer != nil {
		w.wakeTimer.Stop()
		w.wakeTimer = nil
	}
	var reply *script.Reply
	if err == nil {
		reply, err = script.ParseReply(text, w.call.Ops)
	}
	if err != nil {
		w.handleFailure(err)
		return
	}
	w.env.Metrics.countCall(time.Since(w.sentAt), len(w.inFlight))
	w.env.reportExpired(w.name, reply)
	// A stored reply may be out of date, and replaying it does not count as a heartbeat.
	w.callDue = w.callDue || w.unresolved && len(w.waiters) > 0
	w.acknowledged, w.unresolved, w.failing, w.call.OutOfMemory = w.call.Number, false, false, false
	w.handleReply(reply)
	w.scheduleNextCall(reply)
}

// endCall moves the ops that Redis has not executed back to the front of pending.
func (w *worker) endCall(executed int) {
	for _, o := range w.inFlight[executed:] {
		o.sent = false
	}
	w.pending = slices.Insert(w.pending, 0, w.inFlight[executed:]...)
	w.inFlight = w.inFlight[:0]
}

// handleFailure prepares the retry of a call. A failure says nothing about earlier attempts, so an unresolved call
// stays unresolved.
func (w *worker) handleFailure(err error) {
	rejected := rejection(err)
	switch {
	case errors.Is(err, script.ErrLate):
		w.env.Metrics.repeated.WithLabelValues("late").Inc()
	case errors.Is(err, conn.ErrUnavailable):
		w.env.Metrics.repeated.WithLabelValues("down").Inc()
	case rejected == nil:
		w.env.Metrics.repeated.WithLabelValues("unknown").Inc()
		if _, inLua := errors.AsType[redis.Error](err); inLua && !w.failing {
			w.env.Logger.Error("function call failed in Redis", "semaphore", w.name, "error", err)
		}
		w.unresolved = true
	}
	if !w.unresolved {
		w.endCall(0)
	}
	if isOutOfMemory(err) && !w.call.OutOfMemory {
		w.call.OutOfMemory, w.callDue = true, true
		return
	}
	// The first retry is immediate, because the failure may concern only one connection.
	w.backoff, w.failing, w.call.OutOfMemory = w.failing, true, false
	w.callDue = len(w.waiters) > 0
	if rejected == nil {
		return
	}
	for _, o := range w.pending {
		if o.batch != nil && !o.Requeued {
			w.finish(o, semaphore.Reply{Err: rejected})
		}
	}
	w.dropFinished()
}

func (w *worker) handleReply(reply *script.Reply) {
	executed := 0
	for _, result := range reply.Results {
		if result.Event {
			w.handleEvent(result, reply.Age)
		} else {
			w.handleResult(w.inFlight[executed], result.Reply, reply.Age)
			executed++
		}
	}
	if executed < len(w.inFlight) {
		w.inFlight[executed].reclaimed += semaphore.Number(reply.Reclaimed)
	}
	w.endCall(executed)
	if reply.Config != nil {
		w.config = reply.Config
	}
	if reply.Resync {
		w.resync()
	}
}

func (w *worker) handleResult(o *op, r semaphore.Reply, age time.Duration) {
	switch o.Request.(type) {
	case semaphore.Acquire:
		w.handleAcquire(o, r, age)
		return
	case script.Leave:
		if leavingWaiter := w.leavingWaiter(o); leavingWaiter != nil {
			w.finish(leavingWaiter, semaphore.Reply{Err: leavingWaiter.wait.leaveErr})
		}
	case semaphore.Renew:
		if lease, _ := r.Value.(semaphore.Number); lease > 0 && int64(lease) <= age.Milliseconds() {
			w.abandon(o, errUnavailable) // the renewed lease expired while the reply was lost
		}
	case semaphore.Reconcile:
		if n, ok := r.Value.(semaphore.Number); ok {
			r.Value = n + o.reclaimed
		}
	}
	w.finish(o, r)
}

// handleAcquire handles the result of an Acquire.
func (w *worker) handleAcquire(o *op, r semaphore.Reply, age time.Duration) {
	g, granted := r.Value.(*semaphore.Grant)
	place, queued := r.Value.(script.Queued)
	switch {
	case o.finished:
		// An event has ended the wait while the waiter was being requeued.
		if o.Requeued && (queued || granted && g.Token != o.wait.token) {
			w.revoke(o.Holder(), o.Ticket)
		}
	case queued:
		o.wait.queued, o.wait.position, w.waiters[o.Ticket] = true, place.Arrival, o
		w.startWaiting(o)
	case granted:
		w.deliver(o, g, age)
	default:
		w.finish(o, r)
	}
}

// handleEvent handles the end of a wait.
func (w *worker) handleEvent(event script.Result, age time.Duration) {
	o := w.waiters[event.Ticket]
	switch value := event.Value.(type) {
	case script.Deleted:
		w.rejectWaiters()
	case script.Requeue:
		if o != nil {
			w.requeue(o)
		}
	case *semaphore.Grant:
		if o != nil {
			w.deliver(o, value, age)
		} else if !slices.ContainsFunc(w.inFlight, func(o *op) bool { return o.Ticket == event.Ticket && !o.finished }) {
			// An op in flight can have a grant if Redis has lost the stored reply to its first attempt.
			w.revoke(value.Holder, event.Ticket)
		}
	default:
		if o != nil {
			w.finish(o, event.Reply)
		}
	}
}

// deliver hands a grant to its client, with the remaining lease. If the lease expired while the reply was lost,
// a waiter is queued again, and any other client has to retry.
func (w *worker) deliver(o *op, g *semaphore.Grant, age time.Duration) {
	w.env.raiseTokenFloor(g.Token)
	switch {
	case g.Lease == semaphore.Persist:
	case g.Lease > age:
		g.Lease -= age
	case o.wait != nil && o.wait.queued:
		w.requeue(o)
		return
	default:
		w.abandon(o, errUnavailable)
		return
	}
	if o.wait != nil {
		o.wait.token, g.Arrival = g.Token, cmp.Or(g.Arrival, o.wait.position)
	}
	w.finish(o, semaphore.Reply{Value: g})
}

// scheduleNextCall arranges the calls that the queue needs before the next heartbeat, even if its waiters belong to
// other servers.
func (w *worker) scheduleNextCall(reply *script.Reply) {
	if reply.NextCall == 0 {
		w.callDue = true
	} else if reply.NextCall > 0 && reply.NextCall < 2*heartbeatInterval {
		w.wakeTimer = time.AfterFunc(reply.NextCall, w.wake)
	}
	if reply.RawClients && len(w.waiters) > 0 && !w.reserving {
		select {
		case w.env.contended <- w.name:
			w.reserving = true
		default:
		}
	}
}
