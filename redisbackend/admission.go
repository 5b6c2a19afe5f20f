package redisbackend

import (
	"slices"
	"sync"
)

// maxAdmitted is how many admitted calls may be in flight. Such a call blocks Redis for about 15 ms, so this
// bounds the delay that large requests add to a round trip.
const maxAdmitted = 2

// admissionControl rations the calls that may do a lot of work in Redis; see work.lua.
//
// Redis executes a whole pipeline before it answers, so a limit per call is not enough: 250 requests that each create
// a large semaphore would delay all others for seconds. A call that is not admitted does only a little work and defers
// the rest. Its worker then waits in line here.
//
// The renewal of a grant with many permits needs admission too, and its lease would expire in a long line. So urgent
// requests have a line of their own. The lines alternate, so that neither starves the other.
//
// It is safe for concurrent use, and the zero value is ready.
type admissionControl struct {
	mu    sync.Mutex
	taken int

	// Both lines have the oldest worker first. Invariant: they are empty unless taken is maxAdmitted.
	line       []*worker
	urgentLine []*worker
	// urgentWasLast says which line the last admitted worker came from.
	urgentWasLast bool
}

// An admissionState says whether a worker may make a call with the full work limit.
type admissionState int

const (
	notAdmitted       admissionState = iota
	awaitingAdmission                // it is in a line, or about to be admitted
	admitted                         // the call in flight or the next one uses the admission, and then releases it
)

// tryTake admits a call if there is room.
func (a *admissionControl) tryTake() admissionState {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.taken == maxAdmitted {
		return notAdmitted
	}
	a.taken++
	return admitted
}

// request admits the worker, or puts it in line.
func (a *admissionControl) request(w *worker) admissionState {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.taken == maxAdmitted {
		a.line = append(a.line, w)
		return awaitingAdmission
	}
	a.taken++
	return admitted
}

// promote moves a worker to the urgent line, if it is in the other one.
func (a *admissionControl) promote(w *worker) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.line, w); i >= 0 {
		a.line = slices.Delete(a.line, i, i+1)
		a.urgentLine = append(a.urgentLine, w)
	}
}

// release passes an admission to the next worker that can use it. It locks workers, so the caller must not have
// locked one.
func (a *admissionControl) release() {
	for {
		next := a.nextOrFree()
		if next == nil || next.acceptAdmission() {
			return
		}
	}
}

// nextOrFree removes and returns the worker that is admitted next. If there is none, it frees an admission.
func (a *admissionControl) nextOrFree() *worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.line) == 0 && len(a.urgentLine) == 0 {
		a.taken--
		return nil
	}

	urgentIsDue := len(a.urgentLine) > 0 && !a.urgentWasLast
	if urgentIsDue || len(a.line) == 0 {
		a.urgentWasLast = true
		return popFirst(&a.urgentLine)
	}
	a.urgentWasLast = false
	return popFirst(&a.line)
}

func popFirst(line *[]*worker) *worker {
	first := (*line)[0]
	(*line)[0] = nil
	*line = (*line)[1:]
	return first
}

// acceptAdmission locks the worker and admits it. A worker that cannot reach Redis declines, because it would keep
// the admission from the workers of other masters.
func (w *worker) acceptAdmission() bool {
	w.mu.Lock()
	defer w.unlockAndSubmit()
	if w.failing() {
		w.admission = notAdmitted
		return false
	}
	w.admission = admitted
	return true
}

// requestAdmission makes the worker call Redis as soon as it is admitted.
func (w *worker) requestAdmission() {
	if w.admission == notAdmitted {
		w.admission = w.pool.admissions.request(w)
	}

	// A deferred op is the first pending one.
	if w.stalled && len(w.pending) > 0 && isUrgent(w.pending[0].Request) {
		w.pool.admissions.promote(w)
	}
}
