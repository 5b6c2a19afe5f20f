package client

import (
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// failOpen decides when requests start without a permit during an outage. It applies FailOpenLimit and
// FailOpenDelay.
//
// Lock order: mu may be taken while waits.mu is held, but not the other way round.
type failOpen struct {
	logger *slog.Logger

	mu sync.Mutex

	// running counts, by semaphore, the jobs that run without a permit.
	// Invariant: no entry is 0.
	running map[string]int

	warned bool // a start without a permit was logged in this outage
}

func newFailOpen(logger *slog.Logger) *failOpen {
	return &failOpen{logger: logger, running: map[string]int{}}
}

// decide handles a wait that may fail open because of outage. It either delivers the outcome, or reports that the wait
// must keep trying: during its delay, and then until its deadline while the limit is reached.
//
// The caller must hold waits.mu. The receiver of an unguarded outcome must call leave.
func (f *failOpen) decide(w *wait, outage error, now time.Duration) (retry bool) {
	if w.failOpenAt == 0 && w.failOpenDelay > 0 {
		w.failOpenAt = now + min(rand.N(w.failOpenDelay), Forever-now)
	}
	if now < w.failOpenAt {
		return true
	}

	admitted := f.tryEnter(w.request)
	if !admitted && now < w.deadline {
		return true
	}
	w.outcome <- outcome{err: outage, unguarded: admitted}
	return false
}

// tryEnter counts the work of a request, unless its FailOpenLimit is reached. It reports whether it has done so.
func (f *failOpen) tryEnter(r *request) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.failOpenLimit != nil && f.running[r.name] >= *r.failOpenLimit {
		return false
	}
	f.running[r.name]++
	return true
}

// enter counts work that has lost its permit and keeps running, even if that exceeds a limit.
func (f *failOpen) enter(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running[name]++
}

// leave records that work without a permit has ended.
func (f *failOpen) leave(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running[name]--
	if f.running[name] == 0 {
		delete(f.running, name)
	}
}

// warn logs the first start without a permit in each outage.
func (f *failOpen) warn(name string, outage error) {
	f.mu.Lock()
	first := !f.warned
	f.warned = true
	f.mu.Unlock()

	if first {
		f.logger.Warn("semserver: running without a permit", "semaphore", name, "error", outage)
	}
}

// outageEnded lets the next outage log its warning.
func (f *failOpen) outageEnded() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.warned = false
}
