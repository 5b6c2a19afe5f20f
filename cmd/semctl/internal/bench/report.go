package bench

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Report is the result of a run.
type Report struct {
	Elapsed  time.Duration
	Total    Stats
	Addrs    []Stats // per server; nil if there is only one
	Capacity int64
	// PeakHeld is a lower bound on the permits of one semaphore that were held at once.
	// If it exceeds Capacity, the server violated the limit.
	PeakHeld int64
}

// Stats are the measurements for one server, or for all if Addr is empty.
type Stats struct {
	Addr      string
	Granted   int64
	Refused   int64
	Errors    map[string]int64 // by error code, "connection" or "not-held"
	PerSecond float64          // grants per second
	Gap       time.Duration    // longest time without a grant
	Acquire   Latency
	Release   Latency
}

// Latency summarizes a distribution to three significant digits.
type Latency struct {
	Count int64
	Mean  time.Duration
	P50   time.Duration
	P90   time.Duration
	P99   time.Duration
	P999  time.Duration
	Worst time.Duration
}

// sample is the result of one batch.
type sample struct {
	acquires []time.Duration // the latencies of the grants
	releases []time.Duration
	refused  int64
	errors   []string
}

// recorder collects samples. It is safe for concurrent use.
type recorder struct {
	start  time.Time // end of the warm-up
	mu     sync.Mutex
	total  *series
	byAddr []*series // nil if there is only one server
}

func newRecorder(addrs []string, warmup time.Duration) *recorder {
	r := &recorder{total: newSeries("")}
	if len(addrs) > 1 {
		for _, addr := range addrs {
			r.byAddr = append(r.byAddr, newSeries(addr))
		}
	}
	r.start = time.Now().Add(warmup)
	return r
}

// flush records the sample s, unless the run is still warming up. In both cases, it resets s for the next batch.
func (r *recorder) flush(server int, s *sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if elapsed := time.Since(r.start); elapsed >= 0 {
		r.total.add(s, elapsed)
		if r.byAddr != nil {
			r.byAddr[server].add(s, elapsed)
		}
	}
	*s = sample{acquires: s.acquires[:0], releases: s.releases[:0]}
}

func (r *recorder) report() Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	elapsed := time.Since(r.start)
	report := Report{Elapsed: elapsed, Total: r.total.stats(elapsed)}
	for _, s := range r.byAddr {
		report.Addrs = append(report.Addrs, s.stats(elapsed))
	}
	return report
}

// series accumulates the data for one Stats.
type series struct {
	addr      string
	acquires  *hdrhistogram.Histogram // in microseconds
	releases  *hdrhistogram.Histogram // in microseconds
	refused   int64
	errors    map[string]int64
	lastGrant time.Duration // the time of the latest grant, counted from the end of the warm-up
	gap       time.Duration // the longest time without a grant, up to lastGrant
}

// The range and the precision of the histograms.
const (
	maxLatency        = 2 * time.Hour
	significantDigits = 3
)

func newSeries(addr string) *series {
	limit := maxLatency.Microseconds()
	return &series{
		addr:     addr,
		acquires: hdrhistogram.New(1, limit, significantDigits),
		releases: hdrhistogram.New(1, limit, significantDigits),
		errors:   map[string]int64{},
	}
}

func (s *series) add(batch *sample, elapsed time.Duration) {
	record(s.acquires, batch.acquires)
	record(s.releases, batch.releases)
	s.refused += batch.refused
	for _, code := range batch.errors {
		s.errors[code]++
	}
	if len(batch.acquires) > 0 {
		s.gap = max(s.gap, elapsed-s.lastGrant)
		s.lastGrant = elapsed
	}
}

func (s *series) stats(elapsed time.Duration) Stats {
	granted := s.acquires.TotalCount()
	return Stats{
		Addr:      s.addr,
		Granted:   granted,
		Refused:   s.refused,
		Errors:    maps.Clone(s.errors),
		PerSecond: float64(granted) / elapsed.Seconds(),
		Gap:       max(s.gap, elapsed-s.lastGrant),
		Acquire:   summarize(s.acquires),
		Release:   summarize(s.releases),
	}
}

func record(h *hdrhistogram.Histogram, latencies []time.Duration) {
	for _, d := range latencies {
		_ = h.RecordValue(max(1, min(d, maxLatency).Microseconds())) // fails only if out of range
	}
}

func summarize(h *hdrhistogram.Histogram) Latency {
	at := func(percentile float64) time.Duration {
		return time.Duration(h.ValueAtQuantile(percentile)) * time.Microsecond
	}
	return Latency{
		Count: h.TotalCount(),
		Mean:  time.Duration(h.Mean() * float64(time.Microsecond)),
		P50:   at(50),
		P90:   at(90),
		P99:   at(99),
		P999:  at(99.9),
		Worst: at(100),
	}
}

// gauge counts held permits and remembers the peak.
type gauge struct {
	current atomic.Int64
	peak    atomic.Int64
}

func (g *gauge) add(delta int) {
	n := g.current.Add(int64(delta))
	for {
		peak := g.peak.Load()
		if n <= peak {
			return
		}
		swapped := g.peak.CompareAndSwap(peak, n)
		if swapped {
			return
		}
	}
}
