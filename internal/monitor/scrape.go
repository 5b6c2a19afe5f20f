package monitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/semaphore"
)

// scrapeTimeout is how long a scrape waits for the backend. After that, it returns only the server's own metrics.
// Alerts depend on those during an outage, so the scrape must not hang.
const scrapeTimeout = 2 * time.Second

// snapshot is the result of reading the selected semaphores. The zero snapshot stands for a failed scrape.
type snapshot struct {
	samples  []sample
	omitted  int  // matching semaphores that are not selected because of Config.Limit
	complete bool // every selected semaphore could be read
}

// sample is the state of one semaphore.
type sample struct {
	series      *series
	info        *semaphore.Info
	oldestGrant time.Duration // 0 if there is none
}

// Gather implements prometheus.Gatherer. Monitor is not a Collector, because a registry would validate and sort
// thousands of series on every scrape.
func (m *Monitor) Gather() ([]*dto.MetricFamily, error) {
	families, err := m.registry.Gather()
	if m.selection.limit == 0 {
		return families, err
	}

	// A Gatherer returns what it has even after an error, sorted by name.
	families = append(families, m.scrape().families()...)
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return families, err
}

// scrape asks ServeScrapes for a snapshot, and gives up after scrapeTimeout. It does not call the backend itself,
// because Backend.Do cannot be canceled.
func (m *Monitor) scrape() snapshot {
	if err := m.ready(); err != nil {
		return snapshot{}
	}

	timeout := time.After(scrapeTimeout)
	result := make(chan snapshot, 1) // buffered, so that ServeScrapes can deliver after the timeout
	select {
	case m.scrapes <- result:
	case <-timeout:
		return snapshot{}
	}

	select {
	case s := <-result:
		return s
	case <-timeout:
		return snapshot{}
	}
}

// ServeScrapes reads the backend for one scrape at a time, until ctx ends.
func (m *Monitor) ServeScrapes(ctx context.Context, backend semaphore.Backend) {
	for {
		select {
		case <-ctx.Done():
			return
		case result := <-m.scrapes:
			result <- m.read(backend)
		}
	}
}

// read updates the selection, and reads the selected semaphores.
func (m *Monitor) read(backend semaphore.Backend) snapshot {
	if err := m.selection.discover(backend); err != nil {
		return snapshot{}
	}

	result := snapshot{omitted: m.selection.omitted, complete: true}
	selected := slices.Clone(m.selection.list) // the loop removes deleted semaphores from the list
	for batch := range slices.Chunk(selected, semaphore.MaxBatch/2) {
		// Each semaphore takes two requests. Holders are listed by token, so the first is the oldest.
		requests := make([]semaphore.Request, 0, 2*len(batch))
		for _, s := range batch {
			requests = append(requests, semaphore.Inspect{Key: s.key}, semaphore.Holders{Key: s.key, Count: 1})
		}
		replies := backend.Do(requests)

		for i, s := range batch {
			sample, err := newSample(s, replies[2*i], replies[2*i+1])
			switch {
			case errors.Is(err, semaphore.ErrNoSemaphore):
				m.selection.remove(s)
			case err != nil:
				result.complete = false
			default:
				result.samples = append(result.samples, sample)
			}
		}
	}
	return result
}

// newSample combines the replies to an Inspect and a Holders request.
func newSample(s *series, info, holders semaphore.Reply) (sample, error) {
	if info.Err != nil {
		return sample{}, info.Err
	}
	if holders.Err != nil {
		return sample{}, holders.Err
	}

	// Only one row was requested, but Redis mode can return more, in any order.
	var oldest time.Duration
	for _, row := range holders.Value.(*semaphore.HolderPage).Rows {
		oldest = max(oldest, row.Held)
	}
	return sample{series: s, info: info.Value.(*semaphore.Info), oldestGrant: oldest}, nil
}
