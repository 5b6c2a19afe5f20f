package redisbackend

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/timers"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// cleanupTimeout is how long a worker retries its own ops. A grant that cannot be revoked ends with its lease.
const cleanupTimeout = time.Hour

// worker serializes this server's requests for one semaphore. It has at most one call in flight, and the requests
// that arrive meanwhile go into the next call. It has no goroutine: clients, timers and the connection drive it.
type worker struct {
	env        *env
	name       string
	routingKey string       // a Redis key of the semaphore
	timeouts   timers.Queue // of the waits

	mu        sync.Mutex // guards the fields below and all ops; methods expect it to be held unless they lock it
	removed   bool       // from workers
	pending   []*op
	cleanup   []*op          // Leaves and Revokes that need no order with pending; see takeOps
	backlogAt time.Time      // when a call last had no room for all of cleanup
	waiters   map[uint64]*op // unfinished acquires that Redis has queued, by ticket
	config    *script.Config // as last seen while there were waiters

	session      *script.Session
	call         script.Call
	inFlight     []*op // the ops of call
	sentAt       time.Time
	acknowledged uint64 // the number of the last answered call

	submitted  bool // the connection has the worker, and will call Done
	unresolved bool // call may have been executed, so it is repeated until it is answered
	failing    bool // the last call failed
	backoff    bool // the next call waits for a tick
	callDue    bool // a call is due even without ops
	reserving  bool // a BLMOVE is queued or in progress

	wakeTimer *time.Timer // set while a lease is about to expire and free a permit for the queue
}

func newWorker(env *env, name string) *worker {
	return &worker{
		env: env, name: name, routingKey: env.layout.Permits(name), waiters: map[uint64]*op{},
		session: env.caller.NewSession(name),
	}
}

// hasUnsent reports whether ops are waiting for a call.
func (w *worker) hasUnsent() bool { return len(w.pending)+len(w.cleanup) > 0 }

// claimCall reports whether a call is due. If so, the caller must submit the worker.
func (w *worker) claimCall() bool {
	due := w.hasUnsent() || w.callDue || w.unresolved
	if !due || w.submitted || w.backoff || w.removed || w.env.halted.Load() {
		return false
	}
	w.submitted = true
	return true
}

// unlockAndSubmit releases the mutex, and submits the worker if a call is due.
func (w *worker) unlockAndSubmit() {
	due := w.claimCall()
	w.mu.Unlock()
	if due {
		w.env.submit(w)
	}
}

// wake locks the worker and makes it call Redis.
func (w *worker) wake() {
	w.mu.Lock()
	defer w.unlockAndSubmit()
	w.callDue = true
}

// idle reports whether the worker can be removed.
func (w *worker) idle() bool {
	return !w.hasUnsent() && len(w.waiters) == 0 && !w.submitted && !w.reserving && w.wakeTimer == nil &&
		!slices.ContainsFunc(w.inFlight, func(o *op) bool { return !o.finished })
}

// add accepts a client's request.
func (w *worker) add(o *op, began time.Time) {
	o.deadline = began.Add(w.env.Hold)
	if a, ok := o.Request.(semaphore.Acquire); ok {
		o.Ticket = w.env.sequence.Add(1)
		if a.Wait > 0 {
			o.wait, o.deadline = &wait{began: began}, began.Add(a.Wait+leaveTimeout)
			o.ServerFull = w.env.waiters.Add(1) > int64(w.env.Limits.MaxWaitersAll)
		}
	}
	if w.env.halted.Load() {
		w.finish(o, semaphore.Reply{Err: semaphore.ErrShutdown})
		return
	}
	// Backoff delays retries. If there is nothing to retry, a new request is sent at once.
	w.backoff = w.backoff && (w.hasUnsent() || len(w.inFlight) > 0)
	w.pending = append(w.pending, o)
}

// internalOp returns an op that no client waits for.
func internalOp(request any) *op {
	return &op{Op: script.Op{Request: request}, deadline: time.Now().Add(cleanupTimeout)}
}

// revoke undoes an Acquire whose outcome its client will never see.
func (w *worker) revoke(holder string, ticket uint64) {
	w.cleanup = append(w.cleanup, internalOp(script.Revoke{Holder: holder, Ticket: ticket}))
}

// finish gives an op its final reply. Only the first one counts.
func (w *worker) finish(o *op, r semaphore.Reply) {
	if o.finished {
		return
	}
	o.finished = true
	w.env.Metrics.countReply(o.Request, r)
	if o.wait != nil {
		w.env.waiters.Add(-1)
		delete(w.waiters, o.Ticket)
	}
	if o.reply != nil {
		o.respond(r)
	} else if o.wait != nil {
		o.wait.timer.Stop()
		o.wait.waiting.Finish(r)
	}
}

// abandon stops waiting for Redis. The client gets notApplied if that is certain, and UNCERTAIN otherwise.
func (w *worker) abandon(o *op, notApplied error) {
	switch {
	case o.finished:
	case !o.uncertain() || o.batch == nil:
		w.finish(o, semaphore.Reply{Err: notApplied})
	case o.Holder() == "":
		w.finish(o, semaphore.Reply{Err: semaphore.UncertainAbout(w.name)})
	default:
		w.finish(o, semaphore.Reply{Err: semaphore.Uncertain(o.Holder())})
		if o.Ticket != 0 {
			w.revoke(o.Holder(), o.Ticket)
		}
	}
}

// tick enforces deadlines, ends the backoff and sends heartbeats.
func (w *worker) tick(now time.Time, heartbeat bool) {
	// A waiter does not give up just because many others are leaving too, as long as Redis keeps answering.
	draining := !w.failing && now.Sub(w.backlogAt) < leaveTimeout
	ops := slices.Concat(w.inFlight, w.pending)
	if !draining {
		ops = append(ops, w.cleanup...)
	}

	for _, o := range ops {
		if leavingWaiter := w.leavingWaiter(o); leavingWaiter != nil {
			if draining {
				continue
			}
			o = leavingWaiter
		}
		stuck := w.failing && o.wait != nil && !o.wait.leftAt.IsZero() && now.Sub(o.wait.leftAt) > leaveTimeout
		if stuck || now.After(o.deadline) {
			w.abandon(o, errUnavailable)
		} else if o.wait != nil && now.Sub(o.wait.began) >= maxBlocking {
			w.startWaiting(o)
		}
	}
	w.dropFinished()
	if heartbeat || w.hasUnsent() || len(w.inFlight) > 0 {
		w.backoff = false
	}
	w.callDue = w.callDue || heartbeat && len(w.waiters) > 0
}

func (w *worker) dropFinished() {
	finished := func(o *op) bool { return o.finished }
	w.pending = slices.DeleteFunc(w.pending, finished)
	w.cleanup = slices.DeleteFunc(w.cleanup, finished)
}

// halt fails all requests.
func (w *worker) halt() {
	for _, o := range slices.AppendSeq(slices.Concat(w.inFlight, w.pending, w.cleanup), maps.Values(w.waiters)) {
		w.abandon(o, semaphore.ErrShutdown)
	}
}
