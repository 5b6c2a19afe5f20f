package timers

import (
	"sync"
	"time"

	"github.com/semserver/semserver/internal/heap"
)

// Queue is a set of timers whose functions run one at a time, earliest first. The zero value is an empty queue.
// It is safe for concurrent use, also from those functions.
type Queue struct {
	mu      sync.Mutex
	pending heap.Heap[*Timer]
	running bool // a goroutine is in run, and will set alarm when it is done

	// alarm calls run. It is nil before the first use.
	//
	// Invariant: unless running is true, alarm fires no later than the first pending timer is due.
	alarm *time.Timer
}

// Timer is a function that is scheduled in a Queue.
type Timer struct {
	queue *Queue
	when  time.Time
	f     func()
	index int32 // in queue.pending
}

// Before implements [heap.Item].
func (t *Timer) Before(other *Timer) bool { return t.when.Before(other.when) }

// HeapIndex implements [heap.Item].
func (t *Timer) HeapIndex() *int32 { return &t.index }

// AfterFunc calls f after d has passed. f must not block for long, because it delays the other timers.
func (q *Queue) AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{queue: q, when: time.Now().Add(d), f: f}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending.Push(t)

	// Leave the alarm alone if run is going to set it, or if an earlier timer has already set it.
	if q.running || t.index > 0 {
		return t
	}
	if q.alarm == nil {
		q.alarm = time.AfterFunc(d, q.run)
	} else {
		q.alarm.Reset(d)
	}
	return t
}

// Stop cancels the timer. As with a [time.Timer], its function may have started already.
func (t *Timer) Stop() {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.pending.Remove(t) && len(q.pending) == 0 {
		q.alarm.Stop() // an armed alarm would keep the queue and its owner from being garbage collected
	}
}

// run calls the functions that are due, and sets the alarm for the next one.
func (q *Queue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running {
		return // the alarm was reset just after it had fired, so it started run twice
	}

	q.running = true
	for len(q.pending) > 0 && time.Until(q.pending[0].when) <= 0 {
		t := q.pending.Pop()
		q.mu.Unlock()
		t.f()
		q.mu.Lock()
	}
	q.running = false

	if len(q.pending) > 0 {
		q.alarm.Reset(time.Until(q.pending[0].when))
	}
}
