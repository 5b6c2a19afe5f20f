package metrics

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

const (
	// readPause is the time between two reads of the backend. It bounds the work that scrapers can cause. It must stay
	// well below a second, because a Prometheus that scrapes every second also gives up after a second.
	readPause = 500 * time.Millisecond
	// scrapeTimeout is how long a scrape waits for a read. After that, it returns only the server's own metrics. Alerts
	// depend on those during an outage, so the scrape must not hang.
	scrapeTimeout = readPause + 2*time.Second
	// readBatch is how many semaphores are read at once. Clients' requests can run between two batches.
	readBatch = 100
)

// Snapshot is the result of reading the selected semaphores. The zero Snapshot stands for a failed scrape.
type Snapshot struct {
	samples  []sample
	omitted  int  // matching semaphores that are not selected because of Config.Limit
	complete bool // every selected semaphore could be read
}

// sample is the state of one semaphore.
type sample struct {
	series      *series
	info        *semaphore.Info
	oldestGrant time.Duration // or semaphore.UnknownAge; 0 if there is none
}

// sharedRead is one read of the backend. All scrapes that arrive before it ends get its result.
type sharedRead struct {
	wanted   chan struct{} // receives a value when the first scrape arrives
	done     chan struct{} // closed when snapshot is set
	snapshot Snapshot
}

func newSharedRead() *sharedRead {
	return &sharedRead{wanted: make(chan struct{}, 1), done: make(chan struct{})}
}

// Scrape waits for the next read of the backend, and returns its result. It gives up after a few seconds.
//
// A cache would bound the work too, but it would return old values, and would not slow down a client that scrapes in a loop.
func (e *Exporter) Scrape() Snapshot {
	if e.selection.limit == 0 || e.ready() != nil {
		return Snapshot{}
	}

	// The read runs in ReadBackend, because Backend.Do cannot be canceled.
	read := e.nextRead.Load()
	wakeup.Notify(read.wanted)

	select {
	case <-read.done:
		return read.snapshot
	case <-time.After(scrapeTimeout):
		return Snapshot{}
	}
}

// Reader answers requests that only read. A semaphore.Backend is one.
type Reader interface {
	Do(requests []semaphore.Request) []semaphore.Reply
}

// Sampling asks for the state of the selected semaphores at regular times, also when nobody scrapes. Only the goroutine
// of [Exporter.ReadBackend] calls the functions, so the samples and the removals arrive in order.
type Sampling struct {
	// Reader gets only Inspect and Scan requests, and may be stale.
	Reader Reader
	// InspectSkipped also looks for busy semaphores among hundreds that are not selected, as a scrape does.
	InspectSkipped bool

	// Next returns a channel that receives when the next round of samples is due.
	Next func() <-chan time.Time
	// Sampled receives the state of a selected semaphore.
	Sampled func(key string, info *semaphore.Info, readAt time.Time)
	// Removed is called when a semaphore leaves the selection, because it was deleted or else replaced by a busier one.
	Removed func(key string)
}

// ReadBackend reads the backend whenever a scrape waits, with a pause after each read. It also takes samples, unless
// sampling is nil. It returns when ctx ends.
func (e *Exporter) ReadBackend(ctx context.Context, backend Reader, sampling *Sampling) {
	var sampleDue <-chan time.Time
	if sampling != nil {
		e.selection.onRemove = sampling.Removed
		sampleDue = sampling.Next()
	}

	for {
		read := e.nextRead.Load()
		select {
		case <-ctx.Done():
			return

		case <-sampleDue:
			e.sample(sampling)
			sampleDue = sampling.Next()

		case <-read.wanted:
			read.snapshot = e.read(backend)
			e.nextRead.Store(newSharedRead())
			close(read.done)
			wakeup.Sleep(ctx, readPause, nil)
		}
	}
}

// sample takes one round of samples. A server that is not ready leaves a gap, because what it could
// read may be long out of date.
func (e *Exporter) sample(sampling *Sampling) {
	if e.ready() != nil {
		return
	}

	for _, s := range e.observe(sampling.Reader, sampling.InspectSkipped).samples {
		sampling.Sampled(s.series.key, s.info, s.series.observedAt)
	}
}

// read returns all that a scrape needs.
func (e *Exporter) read(backend Reader) Snapshot {
	result := e.observe(backend, true)
	if err := readOldestGrants(backend, result.samples); err != nil {
		result.complete = false
	}
	return result
}

// observe updates the selection, and inspects the selected semaphores. With inspectSkipped, it looks for busy semaphores
// among hundreds of others too. Without, it considers only those that this server's clients have used.
func (e *Exporter) observe(backend Reader, inspectSkipped bool) Snapshot {
	skipped, err := e.selection.discover(backend)
	if err != nil {
		return Snapshot{}
	}
	if !inspectSkipped {
		skipped = nil
	}
	result := Snapshot{omitted: e.selection.omitted, complete: true}

	now := time.Now()
	keys := e.selection.keys()
	for i, reply := range inspect(backend, keys) {
		s := e.selection.find(keys[i])
		switch {
		case errors.Is(reply.Err, semaphore.ErrNoSemaphore):
			e.selection.remove(s)
		case reply.Err != nil:
			result.complete = false
		default:
			s.observe(reply.Value.(*semaphore.Info), now)
		}
	}

	// Without all replies, a busy semaphore could be mistaken for an idle one.
	if result.complete {
		e.selection.replaceIdle(backend, skipped, now)
	}

	for _, s := range e.selection.list {
		if s.observedAt.Equal(now) {
			result.samples = append(result.samples, sample{series: s, info: s.info})
		}
	}
	return result
}

// inspect returns the reply to an Inspect for each key.
func inspect(backend Reader, keys []string) []semaphore.Reply {
	requests := make([]semaphore.Request, len(keys))
	for i, key := range keys {
		requests[i] = semaphore.Inspect{Key: key}
	}
	return doInBatches(backend, requests)
}

func doInBatches(backend Reader, requests []semaphore.Request) []semaphore.Reply {
	var replies []semaphore.Reply
	for batch := range slices.Chunk(requests, readBatch) {
		replies = append(replies, backend.Do(batch)...)
	}
	return replies
}
