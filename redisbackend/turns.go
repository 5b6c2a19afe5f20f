package redisbackend

import "sync"

// maxTurns is how many calls with a turn may be in flight. Such a call blocks Redis for up to about 15 ms, so this
// bounds the delay that large requests add to a round trip.
const maxTurns = 2

// turns rations the calls that may do a lot of work in Redis; see budget.lua.
//
// Redis executes a whole pipeline before it answers, so a limit per call is not enough: 250 requests that each create
// a large semaphore would delay all others for seconds. A call without a turn does only a little work and defers the
// rest. Its worker then waits in line here. It is safe for concurrent use, and the zero value is ready.
type turns struct {
	mu    sync.Mutex
	taken int
	line  []*worker // oldest first; Invariant: it is empty unless all turns are taken
}

// A turnState says whether a worker has one of the turns.
type turnState int

const (
	noTurn       turnState = iota
	awaitingTurn           // it is in turns.line, or about to be given a turn
	holdingTurn            // the call in flight or the next one uses the turn, and then releases it
)

// tryTake takes a turn if one is free.
func (t *turns) tryTake() turnState {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken == maxTurns {
		return noTurn
	}
	t.taken++
	return holdingTurn
}

// request takes a turn, or puts the worker in line for one.
func (t *turns) request(w *worker) turnState {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken == maxTurns {
		t.line = append(t.line, w)
		return awaitingTurn
	}
	t.taken++
	return holdingTurn
}

// release passes a turn to the next worker that can use it. It locks workers, so the caller must not have locked one.
func (t *turns) release() {
	for {
		next := t.nextOrFree()
		if next == nil || next.acceptTurn() {
			return
		}
	}
}

// nextOrFree removes and returns the first worker in line. If there is none, it frees a turn.
func (t *turns) nextOrFree() *worker {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.line) == 0 {
		t.taken--
		return nil
	}
	next := t.line[0]
	t.line[0] = nil
	t.line = t.line[1:]
	return next
}

// acceptTurn locks the worker and gives it a turn. A worker that cannot reach Redis declines, because it would keep
// the turn from the workers of other masters.
func (w *worker) acceptTurn() bool {
	w.mu.Lock()
	defer w.unlockAndSubmit()
	if w.failing() {
		w.turn = noTurn
		return false
	}
	w.turn = holdingTurn
	return true
}

// requestTurn makes the worker call Redis as soon as it has a turn.
func (w *worker) requestTurn() {
	if w.turn == noTurn {
		w.turn = w.env.turns.request(w)
	}
}
