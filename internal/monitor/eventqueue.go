package monitor

import (
	"log/slog"
	"sync"
	"time"
)

// Limits of the events that wait for WriteEvents.
const (
	maxQueuedEvents = 1 << 16
	maxQueuedBytes  = 16 << 20
)

// Each kind of event may add quotaBytes to the log per quotaPeriod. Clients cause the events, and one could otherwise fill
// the disk. The quota is per kind, so that a flood of expiries cannot hide a forced release. It has room for about 100,000
// events with short names. Events at LevelGrant have no quota, because the operator has asked for all of them.
const (
	quotaBytes  = 16 << 20
	quotaPeriod = time.Minute
)

// lineOverhead is about the length of a log line without its texts.
const lineOverhead = 128

// event is a line for the log.
type event struct {
	record slog.Record
	size   int // about the length of the line
}

func newEvent(level slog.Level, message string, args []any) *event {
	e := &event{record: slog.NewRecord(time.Now(), level, message, 0), size: lineOverhead}
	e.record.Add(args...)
	for attr := range e.record.Attrs {
		if attr.Value.Kind() == slog.KindString {
			e.size += len(attr.Value.String())
		}
	}
	return e
}

// eventQueue holds the events that wait for WriteEvents. It is safe for concurrent use.
//
// The queue is needed even if the log's writer never blocks. It keeps the formatting of lines out of the state machine,
// which can report thousands of expiries for one entry.
type eventQueue struct {
	events chan *event // the receiver must call done for each

	mu          sync.Mutex
	queuedBytes int            // of the events for which done has not been called
	periodStart time.Time      // of the current quotaPeriod
	loggedBytes map[string]int // since periodStart, by message
}

func newEventQueue() *eventQueue {
	return &eventQueue{events: make(chan *event, maxQueuedEvents), loggedBytes: map[string]int{}}
}

// add queues an event, or returns false if that would exceed a limit. It does not block.
func (q *eventQueue) add(e *event) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.events) == maxQueuedEvents || q.queuedBytes+e.size > maxQueuedBytes {
		return false
	}

	if e.record.Time.Sub(q.periodStart) >= quotaPeriod {
		q.periodStart = e.record.Time
		clear(q.loggedBytes)
	}
	if e.record.Level > LevelGrant {
		logged := q.loggedBytes[e.record.Message] + e.size
		if logged > quotaBytes {
			return false
		}
		q.loggedBytes[e.record.Message] = logged
	}

	q.queuedBytes += e.size
	q.events <- e // there is room, because only the holder of mu sends
	return true
}

// done records that an event has left the queue.
func (q *eventQueue) done(e *event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queuedBytes -= e.size
}
