package redisbackend

import (
	"slices"
	"sync"
)

// maxTurns is how many calls with a turn may be in flight. Such a call blocks Redis for up to about 15 ms, so this
// bounds the delay that large requests add to a round trip.
const maxTurns = 2

// turns rations the calls that may do a lot of work in Redis; see work.lua.
//
// Redis executes a whole pipeline before it answers, so a limit per call is not enough: 250 requests that each create
// a large semaphore would delay all others for seconds. A call without a turn does only a little work and defers the
// rest. Its worker then waits in line here.
//
// The renewal of a grant with many permits needs a turn too, and its lease would expire in a long line. So urgent
// requests have a line of their own. The lines alternate, so that neither starves the other.
//
// It is safe for concurrent use, and the zero value is ready.
type turns struct {
	mu    sync.Mutex
	taken int

	// Both lines have the oldest worker first. Invariant: they are empty unless all turns are taken.
	line       []*worker
	urgentLine []*worker
	// urgentWasLast says which line has got the last turn.
	urgentWasLast bool
}

// A turnState says whether a worker has one of the turns.
type turnState int

const (
	noTurn       turnState = iota
	awaitingTurn           // it is in a line, or about to be given a turn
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

// promote moves a worker to the urgent line, if it is in the other one.
func (t *turns) promote(w *worker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.line, w); i >= 0 {
		t.line = slices.Delete(t.line, i, i+1)
		t.urgentLine = append(t.urgentLine, w)
	}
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

// nextOrFree removes and returns the worker that gets the next turn. If there is none, it frees a turn.
func (t *turns) nextOrFree() *worker {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.line) == 0 && len(t.urgentLine) == 0 {
		t.taken--
		return nil
	}

	urgentIsDue := len(t.urgentLine) > 0 && !t.urgentWasLast
	if urgentIsDue || len(t.line) == 0 {
		t.urgentWasLast = true
		return popFirst(&t.urgentLine)
	}
	t.urgentWasLast = false
	return popFirst(&t.line)
}

func popFirst(line *[]*worker) *worker {
	first := (*line)[0]
	(*line)[0] = nil
	*line = (*line)[1:]
	return first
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

	// A deferred op is the first pending one.
	if w.stalled && len(w.pending) > 0 && isUrgent(w.pending[0].Request) {
		w.env.turns.promote(w)
	}
}
