package history

import (
	"container/list"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// These limits bound the memory of the history. docs/operation/monitoring.md states the result.
const (
	maxPoints = 360 // per semaphore
	// maxEvents applies to each type of event of each semaphore, so that a flood of one type hides no other.
	maxEvents = 10
	// maxEventText is the length in bytes after which a holder ID, label, group or user is cut.
	maxEventText = 128
	// spareRecords is how many records there can be beyond the limit of the selection; see History.unsampled.
	spareRecords = 100
)

// Config configures a History.
type Config struct {
	// Interval is the time between two samples; 0 switches the history off.
	Interval time.Duration
	// RedisMode says that the samples are calls of Redis, and that events can be late or lost.
	RedisMode bool
}

// Validate returns an error if a setting is invalid. The error names the setting by its flag.
func (c Config) Validate() error {
	if c.Interval < 0 || c.Interval > time.Hour || c.Interval%time.Second != 0 {
		return fmt.Errorf("--history-interval must be whole seconds between 0 and 1h, not %v", c.Interval)
	}
	return nil
}

// History has the recent samples and events of semaphores. It is safe for concurrent use.
type History struct {
	cfg      Config
	exporter *metrics.Exporter // selects the semaphores
	since    time.Time

	// mu is taken while a log entry is applied, so nothing slow may happen under it.
	mu sync.Mutex
	// Invariant: there are at most exporter.Limit() + spareRecords, of which at most exporter.Limit() are sampled.
	records map[string]*record
	// unsampled has the records of semaphores that are not selected, because they are new, deleted or beyond the limit.
	// When records is full, the least recently changed of them is evicted.
	unsampled list.List
	// restoredAt is the time of the latest restore, or zero. That event concerns all semaphores, so it is stored once.
	restoredAt time.Time
	// missedAt is the latest time until which events may be missing, or zero.
	missedAt time.Time
}

// record is the history of one semaphore.
type record struct {
	key       string
	unsampled *list.Element    // its place in History.unsampled; nil while it is sampled
	points    []point          // oldest first
	events    []*wire.Event    // oldest first; never modified
	omitted   map[string]int64 // how many events of each type were dropped; nil until one is

	// The previous sample in full. info is nil if there is none, or if the semaphore was deleted since.
	info   *semaphore.Info
	readAt time.Time

	eventAt       time.Time // when the latest event has arrived
	isUnexplained bool      // info shows a change, and no event has arrived since the sample before it
	missedAt      time.Time // as in History, but only for this semaphore
}

// New returns an empty history of the semaphores that exporter selects. The configuration must pass [Config.Validate].
//
// The caller must pass [History.Sampling] to the exporter's ReadBackend.
func New(cfg Config, exporter *metrics.Exporter) *History {
	return &History{
		cfg:      cfg,
		exporter: exporter,
		since:    time.Now(),
		records:  map[string]*record{},
	}
}

// recordOf returns the record of a semaphore, which it creates if needed. The caller must hold h.mu.
func (h *History) recordOf(key string) *record {
	if r := h.records[key]; r != nil {
		if r.unsampled != nil {
			h.unsampled.MoveToBack(r.unsampled)
		}
		return r
	}

	if len(h.records) == h.exporter.Limit()+spareRecords {
		// By the invariant of records, at least spareRecords of them are unsampled.
		evicted := h.unsampled.Remove(h.unsampled.Front()).(*record)
		delete(h.records, evicted.key)
	}
	r := &record{key: strings.Clone(key)} // key may share its memory with a larger text
	r.unsampled = h.unsampled.PushBack(r)
	h.records[r.key] = r
	return r
}

// stopSampling records that a semaphore is deleted or no longer selected. The caller must hold h.mu.
func (h *History) stopSampling(r *record) {
	r.info = nil
	if r.unsampled == nil {
		r.unsampled = h.unsampled.PushBack(r)
	}
}

// copyOf returns a copy of a semaphore's record, with what concerns all semaphores, and whether it is being sampled.
func (h *History) copyOf(key string) (copied record, sampled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	copied.missedAt = h.missedAt
	r := h.records[key]
	if r == nil {
		return copied, false
	}

	copied.points = slices.Clone(r.points)
	copied.events = slices.Clone(r.events)
	copied.omitted = maps.Clone(r.omitted)
	if r.missedAt.After(h.missedAt) {
		copied.missedAt = r.missedAt
	}
	if !h.restoredAt.IsZero() {
		restored := &wire.Event{TimeMS: h.restoredAt.UnixMilli(), Type: wire.EventRestored}
		place := sort.Search(len(r.events), func(i int) bool { return r.events[i].TimeMS > restored.TimeMS })
		copied.events = slices.Insert(copied.events, place, restored)
	}
	return copied, r.unsampled == nil
}

// Of returns what this server remembers of a semaphore. It does not use the backend.
func (h *History) Of(key string) wire.History {
	r, sampled := h.copyOf(key)
	result := wire.History{
		IntervalMS: h.cfg.Interval.Milliseconds(),
		SinceMS:    h.since.UnixMilli(),
		NowMS:      time.Now().UnixMilli(),
		Samples:    make([]wire.Sample, len(r.points)),
		Events:     make([]wire.Event, len(r.events)),
		AllEvents:  r.missedAt.IsZero(),
		MissedMS:   max(0, r.missedAt.UnixMilli()),

		OmittedEvents: r.omitted,
	}

	switch {
	case sampled:
		result.Recording = wire.RecordingOn
	case !h.isOn():
		result.Recording = wire.RecordingOff
	case !h.exporter.Matches(key):
		result.Recording = wire.RecordingNoMatch
	case h.exporter.HasOmitted():
		result.Recording = wire.RecordingLimit
	default:
		result.Recording = wire.RecordingNotFound
	}

	for i, p := range r.points {
		result.Samples[i] = wire.Sample{TimeMS: p.timeMS, Capacity: p.capacity, InUse: p.inUse, Waiters: int64(p.waiters)}
		if p.grantsPerSecond != noRates {
			result.Samples[i].GrantsPerSecond = new(p.grantsPerSecond)
			result.Samples[i].CostPerSecond = new(p.costPerSecond)
			result.Samples[i].WaitMS = new(p.waitMS)
		}
	}
	for i, e := range r.events {
		result.Events[i] = *e
	}
	return result
}

func (h *History) isOn() bool { return h.cfg.Interval > 0 && h.exporter.Limit() > 0 }
