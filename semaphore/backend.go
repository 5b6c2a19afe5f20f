package semaphore

import "sync"

// Backend stores semaphores and executes requests. It is safe for concurrent use.
type Backend interface {
	// Do executes up to MaxBatch requests of one client in order, and returns one reply for each. A rejected
	// request does not undo the others. A backend may interleave requests of other clients; if it does not,
	// EXEC is atomic. If it does, it may also reorder requests for different semaphores.
	//
	// Do does not wait for permits. If an Acquire is queued, the value of its reply is a *Waiting, and the
	// following requests are executed at once. Only the last request may have a Wait without Async.
	//
	// If the backend is unavailable, Do returns after the backend's timeout. The error is ErrDown for a
	// request that was not applied, and has CodeUncertain if the outcome is unknown. Do retains neither slice.
	Do(requests []Request) []Reply

	// Revoke frees the permits of a grant that never reached its client, unless the grant has been replayed
	// or renewed since. It does not wait for the outcome.
	//
	// With keepPosition, a holder that had waited for the grant becomes absent, as after Waiting.HangUp. Set it
	// if the client hung up, unless the server generated the holder ID.
	Revoke(key string, g *Grant, keepPosition bool)
}

// Waiting is a queued Acquire. It ends with exactly one reply: a *Grant, nil after a timeout or cancellation, or
// an error. It ends at most one second after the request's Wait has passed, even if the backend fails. Only a
// working backend may take longer, while it removes many thousands of waiters.
//
// Cancel, HangUp and Detach do not block, and can be called at any time, repeatedly and from any goroutine.
type Waiting struct {
	// Cancel removes the request from the queue. The reply is then nil, or the grant if that came first.
	Cancel func()

	// HangUp is Cancel for a client that has disconnected. Unless its ID was generated, the holder becomes
	// absent: it is not counted, listed or granted anything, but its position is kept for HangUpGrace.
	//
	// The holder's next Acquire with a Wait returns to that position, on any server, and is granted at once if
	// it is then first and fits. A grant to the holder or a Cancel request drops the position. Absent holders
	// count toward Limits.MaxWaiters; in a full queue, a new waiter evicts the one that hung up first.
	HangUp func()

	// Detach ends the wait because the server is shutting down. The reply is ErrShutdown, or as after
	// Cancel. The backend may keep the queue position for a retry with the same holder on another server.
	Detach func()

	// Invariant: onFinish is called at most once, by whichever of Finish and OnFinish comes second.
	mu       sync.Mutex
	finished bool
	reply    Reply       // valid once finished
	onFinish func(Reply) // nil until OnFinish is called
}

// Finish ends the wait. The backend calls it exactly once.
func (w *Waiting) Finish(reply Reply) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished {
		panic("semaphore: a wait has ended twice")
	}
	w.finished = true
	w.reply = reply
	if w.onFinish != nil {
		w.onFinish(reply)
	}
}

// OnFinish sets the function that receives the reply, and calls it at once if the wait has already ended.
//
// A callback is much smaller than a goroutine for each wait, and sees the replies in the order of the grants.
// It runs under the backend's locks, so it must not block, and must not call the backend or w.
func (w *Waiting) OnFinish(receive func(Reply)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onFinish = receive
	if w.finished {
		receive(w.reply)
	}
}
