package semaphore

import "sync"

// Backend stores semaphores and executes requests. It is safe for concurrent use.
type Backend interface {
	// Do executes up to MaxBatch requests of one client in order, and returns one reply for each. A rejected request
	// does not undo the others. Do retains neither the requests nor the replies.
	//
	// A backend may run requests of other clients in between, and may then also reorder requests that concern different
	// semaphores. MULTI/EXEC is atomic only on a backend that does not interleave clients.
	//
	// Do does not wait for permits. If an Acquire is queued, the value of its reply is a *Waiting, and the following
	// requests are executed at once. An Acquire that blocks its client's connection (Wait is set, Async is not) must be
	// the last request.
	//
	// If the backend is unavailable, Do returns after the backend's timeout. The error is ErrDown for a request that
	// was not applied, and has CodeUncertain if the outcome is unknown.
	Do(requests []Request) []Reply

	// Revoke frees the permits of a grant that never reached its client, unless the grant is a reissue, or has been
	// replayed or renewed since. It does not wait for the outcome.
	//
	// If keepPosition is set and the holder had waited for the grant, the holder becomes absent, as after
	// Waiting.HangUp. Set keepPosition if the client hung up. Do not set it if the server generated the holder ID,
	// because the client does not know that ID and cannot return with it.
	Revoke(key string, g *Grant, keepPosition bool)
}

// Waiting is a queued Acquire. It ends with exactly one reply: a *Grant, nil after a timeout or cancellation, or an
// error. If Redis is slow, Redis mode returns a Waiting before the request is queued.
//
// Another server can grant the request at any moment. So unless the backend has confirmed that the wait is over, the
// error has CodeUncertain.
//
// The reply comes at most one second after the request's Wait has passed, even if the backend fails. There is one
// exception: a healthy backend may take longer while it removes many thousands of waiters at once.
//
// Cancel, HangUp and Detach do not block, and can be called at any time, repeatedly and from any goroutine.
type Waiting struct {
	// Cancel removes the request from the queue. The reply is then nil, or the grant if that came first.
	Cancel func()

	// HangUp is Cancel for a client that has disconnected. Unless its ID was generated, the holder becomes
	// absent: it is not counted, listed or granted anything, but its position is kept for HangUpGrace.
	//
	// If the holder sends another Acquire with a Wait in that time, to any server, it gets its position back. It is
	// granted at once if that position is the first and enough permits are free. The position is dropped when the
	// holder gets a grant or sends a Cancel request.
	//
	// Absent holders count toward Limits.MaxWaiters. If the queue is full, a new waiter evicts the absent holder that
	// hung up first.
	HangUp func()

	// Detach ends the wait because the server is shutting down. The reply is ErrShutdown, or one of the replies that
	// Cancel leads to. The backend may keep the queue position for a retry with the same holder on another server. It
	// may also reserve permits for that retry, but must free them by itself if none comes.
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
// This is a callback and not a channel, so that a wait needs no goroutine, and so that replies arrive in the order of
// the grants. receive runs under the backend's locks: it must not block, and must not call the backend or w.
func (w *Waiting) OnFinish(receive func(Reply)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onFinish = receive
	if w.finished {
		receive(w.reply)
	}
}
