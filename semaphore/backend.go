package semaphore

// Backend stores semaphores and executes requests. It is safe for concurrent use.
type Backend interface {
	// Do executes up to MaxBatch requests of one client in order, and returns one reply for each. A rejected
	// request does not undo the others. A backend may interleave requests of other clients; if it does not,
	// EXEC is atomic. If it does, it may also reorder requests for different semaphores.
	//
	// Do does not wait for permits. Only the last request may be an Acquire with a Wait. If it is queued, the
	// value of its reply is a *Waiting.
	//
	// If the backend is unavailable, Do returns after the backend's timeout. The error is ErrDown for a
	// request that was not applied, and has CodeUncertain if the outcome is unknown. Do retains neither slice.
	Do(requests []Request) []Reply

	// Revoke frees the permits of a grant that never reached its client, unless the grant has been replayed
	// or renewed since. It does not wait for the outcome.
	Revoke(key string, g *Grant)
}

// Waiting is a queued Acquire. Cancel and Detach do not block, and can be called at any time, repeatedly and
// from any goroutine.
type Waiting struct {
	// Done receives exactly one reply: a *Grant, nil after a timeout or cancellation, or an error. It arrives
	// at most one second after the request's Wait has passed, even if the backend fails.
	Done <-chan Reply

	// Cancel removes the request from the queue. Done then receives nil, or the grant if that came first.
	Cancel func()

	// Detach ends the wait because the server is shutting down. Done receives ErrShutdown, or a reply as
	// after Cancel. The backend may keep the queue position for a retry with the same holder on another
	// server. If Detach is nil, use Cancel.
	Detach func()
}
