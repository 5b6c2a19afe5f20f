package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/semaphore"
)

// scrapeTimeout is how long a scrape waits for the backend. It then returns the other metrics, which the alerts
// need most during an outage.
const scrapeTimeout = 2 * time.Second

// snapshot is the result of reading the selected semaphores.
type snapshot struct {
	samples  []sample
	omitted  int
	complete bool
}

// sample is the state of one semaphore.
type sample struct {
	*series
	*semaphore.Info
	oldestGrant time.Duration
}

// Gather implements prometheus.Gatherer. Monitor is not a Collector, because a registry would validate and sort
// thousands of series on every scrape.
func (m *Monitor) Gather() ([]*dto.MetricFamily, error) {
	families, err := m.registry.Gather()
	if m.selection.limit > 0 {
		families = append(families, m.scrape().families()...)
		slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	}
	return families, err
}

// scrape asks ServeScrapes for a snapshot. It returns an empty one if the backend is unavailable.
func (m *Monitor) scrape() snapshot {
	if m.ready() != nil {
		return snapshot{}
	}
	result, timeout := make(chan snapshot, 1), time.After(scrapeTimeout)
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

func (m *Monitor) read(backend semaphore.Backend) snapshot {
	if m.selection.discover(backend) != nil {
		return snapshot{}
	}
	s := snapshot{omitted: m.selection.omitted, complete: true}
	for batch := range slices.Chunk(slices.Clone(m.selection.list), semaphore.MaxBatch/2) {
		requests := make([]semaphore.Request, 0, 2*len(batch))
		for _, sem := range batch {
			// Holders are listed by token, so the first is the oldest.
			requests = append(requests, semaphore.Inspect{Key: sem.key}, semaphore.Holders{Key: sem.key, Count: 1})
		}
		replies := backend.Do(requests)
		for i, sem := range batch {
			info, holders := replies[2*i], replies[2*i+1]
			switch err := cmp.Or(info.Err, holders.Err); {
			case err == nil:
				s.samples = append(s.samples, sample{sem, info.Value.(*semaphore.Info), longestHeld(holders.Value.(*semaphore.HolderPage))})
			case errors.Is(err, semaphore.ErrNoSemaphore):
				m.selection.remove(sem)
			default:
				s.complete = false
			}
		}
	}
	return s
}

func longestHeld(page *semaphore.HolderPage) (held time.Duration) {
	for _, row := range page.Rows {
		held = max(held, row.Held)
	}
	return held
}
