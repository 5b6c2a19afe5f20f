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
	// InferChanges must be set unless the backend calls History.Applied. The history then uses only what this server
	// sees: its samples, History.Changed and History.Expired.
	InferChanges bool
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
	exporter   *metrics.Exporter // selects the semaphores
	interval   time.Duration
	since      time.Time
	maxRecords int
	// infers is set if the backend does not report its changes, so that they must be inferred from the samples.
	infers bool

	// mu is taken while a log entry is applied, so nothing slow may happen under it.
	mu sync.Mutex
	// Invariant: there are at most maxRecords, of which at most exporter.Limit() are sampled.
	records map[string]*record
	// unsampled has the records of semaphores that are not selected, because they are new, deleted or beyond the limit.
	// When records is full, the least recently changed of them is evicted.
	unsampled list.List
	// restoredAt is the time of the latest restore, or zero. That event concerns all semaphores, so it is stored once.
	restoredAt time.Time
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

	// reportedExpirations counts the expirations that have an event, but are not yet in the counter of info.
	reportedExpirations int64

	// These fields are for inferred changes (infer.go). Invariant: explained is nil while info is.
	explained         *explained
	changedAt         time.Time // of the latest change by an operator through this server
	capacityChangedAt time.Time // likewise by a client
}

// New returns an empty history of the semaphores that exporter selects. The configuration must pass [Config.Validate].
//
// The caller must pass [History.Sampling] to the exporter's ReadBackend.
func New(cfg Config, exporter *metrics.Exporter) *History {
	return &History{
		exporter:   exporter,
		interval:   cfg.Interval,
		since:      time.Now(),
		maxRecords: exporter.Limit() + spareRecords,
		infers:     cfg.InferChanges,
		records:    map[string]*record{},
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

	if len(h.records) == h.maxRecords {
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
	r.explained = nil
	if r.unsampled == nil {
		r.unsampled = h.unsampled.PushBack(r)
	}
}

// copyOf returns the samples and the events of a semaphore, the numbers of dropped events, and whether it is being sampled.
func (h *History) copyOf(key string) (points []point, events []*wire.Event, omitted map[string]int64, sampled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.records[key]
	if r == nil {
		return nil, nil, nil, false
	}

	events = slices.Clone(r.events)
	if !h.restoredAt.IsZero() {
		restored := &wire.Event{TimeMS: h.restoredAt.UnixMilli(), Type: wire.EventRestored}
		place := sort.Search(len(events), func(i int) bool { return events[i].TimeMS > restored.TimeMS })
		events = slices.Insert(events, place, restored)
	}
	return slices.Clone(r.points), events, maps.Clone(r.omitted), r.unsampled == nil
}

// Of returns what this server remembers of a semaphore. It does not use the backend.
func (h *History) Of(key string) wire.History {
	points, events, omitted, sampled := h.copyOf(key)
	result := wire.History{
		IntervalMS: h.interval.Milliseconds(),
		SinceMS:    h.since.UnixMilli(),
		NowMS:      time.Now().UnixMilli(),
		Samples:    make([]wire.Sample, len(points)),
		Events:     make([]wire.Event, len(events)),
		AllEvents:  !h.infers,

		OmittedEvents: omitted,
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

	for i, p := range points {
		result.Samples[i] = wire.Sample{TimeMS: p.timeMS, Capacity: p.capacity, InUse: p.inUse, Waiters: int64(p.waiters)}
		if p.grantsPerSecond != noRates {
			result.Samples[i].GrantsPerSecond = new(p.grantsPerSecond)
			result.Samples[i].CostPerSecond = new(p.costPerSecond)
			result.Samples[i].WaitMS = new(p.waitMS)
		}
	}
	for i, e := range events {
		result.Events[i] = *e
	}
	return result
}

func (h *History) isOn() bool { return h.interval > 0 && h.exporter.Limit() > 0 }
