package client

import (
	"container/list"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// failOpen decides when requests start without a permit during an outage. It applies FailOpenLimit and
// FailOpenDelay.
//
// A wait that is handed to failOpen is parked, and is tracked as a standby. The standby queues until the limit
// has room for it. It is then admitted, sleeps for its delay, and starts. If a server is back before it starts,
// the wait is unparked and sent as usual.
//
// Lock order: mu may be taken while waits.mu is held, but not the other way round.
type failOpen struct {
	now    func() time.Duration
	logger *slog.Logger

	mu sync.Mutex

	// running is what FailOpenLimit limits. It counts, by semaphore, the jobs that run without a permit and the
	// standbys that are admitted.
	// Invariant: no entry is 0.
	running map[string]int

	// queues holds, by semaphore, the standbys that are not admitted, oldest first.
	// Invariant: no queue is empty.
	queues map[string]*list.List

	parked map[*wait]*standby // all standbys, admitted or not
	warned bool               // a start without a permit was logged in this outage
}

// standby is a parked wait.
type standby struct {
	wait   *wait
	outage error
	queued *list.Element // its element in failOpen.queues; nil once the standby is admitted
	timer  *time.Timer   // while queued, fires at the wait's deadline; once admitted, after the delay; may be nil
}

func newFailOpen(now func() time.Duration, logger *slog.Logger) *failOpen {
	return &failOpen{
		now:     now,
		logger:  logger,
		running: map[string]int{},
		queues:  map[string]*list.List{},
		parked:  map[*wait]*standby{},
	}
}

// park takes over a wait. From then on, failOpen delivers its outcome, unless the wait is unparked first.
func (f *failOpen) park(w *wait, outage error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &standby{wait: w, outage: outage}
	f.parked[w] = s
	if f.hasRoom(w) {
		f.admit(s)
		return
	}

	if f.queues[w.name] == nil {
		f.queues[w.name] = list.New()
	}
	s.queued = f.queues[w.name].PushBack(s)
	if w.deadline != Forever {
		s.timer = time.AfterFunc(w.deadline-f.now(), func() { f.timeOut(s) })
	}
}

// tryStart lets the work of a wait begin now, unless FailOpenLimit is reached. It reports whether it has done so.
func (f *failOpen) tryStart(w *wait, outage error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.hasRoom(w) {
		return false
	}

	f.running[w.name]++
	f.start(&standby{wait: w, outage: outage})
	return true
}

func (f *failOpen) hasRoom(w *wait) bool {
	return w.failOpenLimit == nil || f.running[w.name] < *w.failOpenLimit
}

// admit counts a standby as running, and lets it start after its delay.
func (f *failOpen) admit(s *standby) {
	s.stopTimer()
	f.running[s.wait.name]++

	if s.wait.failOpenDelay == 0 {
		f.start(s)
		return
	}
	s.timer = time.AfterFunc(rand.N(s.wait.failOpenDelay), func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.parked[s.wait] == s { // otherwise it was unparked while the timer fired
			f.start(s)
		}
	})
}

// start lets the work begin. The receiver of the outcome must call leave.
func (f *failOpen) start(s *standby) {
	delete(f.parked, s.wait)
	s.wait.outcome <- outcome{err: s.outage, unguarded: true}
}

// timeOut fails a standby that is still queued at the deadline of its wait.
func (f *failOpen) timeOut(s *standby) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.parked[s.wait] == s && s.queued != nil {
		f.remove(s)
		f.admitQueued(s.wait.name) // the next standby may have a higher FailOpenLimit, and so have room
		s.wait.outcome <- outcome{err: s.outage}
	}
}

// unpark returns a wait to the caller, and reports whether it was parked.
func (f *failOpen) unpark(w *wait) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, ok := f.parked[w]
	if !ok {
		return false
	}
	f.remove(s)
	f.admitQueued(w.name)
	return true
}

// unparkAll returns all parked waits to the caller, because the outage is over or no longer allows failing open.
func (f *failOpen) unparkAll() []*wait {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.warned = false

	var all []*wait
	for w, s := range f.parked {
		f.remove(s)
		all = append(all, w)
	}
	return all
}

// remove forgets a standby that has not started.
func (f *failOpen) remove(s *standby) {
	s.stopTimer()
	delete(f.parked, s.wait)
	if s.queued != nil {
		f.dequeue(s)
	} else {
		f.decrement(s.wait.name)
	}
}

// admitQueued admits standbys in order, as far as their limits allow.
func (f *failOpen) admitQueued(name string) {
	for f.queues[name] != nil {
		first := f.queues[name].Front().Value.(*standby)
		if !f.hasRoom(first.wait) {
			return
		}
		f.dequeue(first)
		f.admit(first)
	}
}

func (f *failOpen) dequeue(s *standby) {
	queue := f.queues[s.wait.name]
	queue.Remove(s.queued)
	s.queued = nil
	if queue.Len() == 0 {
		delete(f.queues, s.wait.name)
	}
}

func (f *failOpen) decrement(name string) {
	f.running[name]--
	if f.running[name] == 0 {
		delete(f.running, name)
	}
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
	f.decrement(name)
	f.admitQueued(name)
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

func (s *standby) stopTimer() {
	if s.timer != nil {
		s.timer.Stop()
	}
}
