package metrics

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/semaphore"
)

// maxLabel is the length in bytes beyond which the label "semaphore" is shortened. A scrape repeats the label in up
// to 30 series, so long keys could otherwise inflate it to 100 MB.
const maxLabel = 200

// prefix starts the name of every metric in this file.
const prefix = "semserver_semaphore_"

// series holds what this server counts for a selected semaphore. The other metrics are read from the backend.
type series struct {
	key       string
	labels    []*dto.LabelPair     // shared by all its metrics, and never changed
	waits     prometheus.Histogram // time in the queue
	queueFull atomic.Int64         // requests that got QUEUEFULL

	// Only Exporter.ReadBackend uses these fields.
	info       *semaphore.Info // nil until the first observe
	observedAt time.Time       // when info was read
	activeAt   time.Time       // the last observedAt at which the semaphore was busy; zero if it never was
	search     oldestSearch
}

func newSeries(key string) *series {
	return &series{
		key:    key,
		labels: []*dto.LabelPair{newLabel("semaphore", key)},
		waits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    prefix + "wait_seconds",
			Buckets: []float64{0.01, 0.1, 1, 5, 15, 60, 300, 1800},
		}),
	}
}

// observe records the state of the semaphore. The semaphore is busy if it is occupied, or has been used since the
// previous call.
func (s *series) observe(info *semaphore.Info, now time.Time) {
	wasUsed := s.info != nil && s.info.Counters != info.Counters
	if isOccupied(info) || wasUsed {
		s.activeAt = now
	}
	s.info = info
	s.observedAt = now
}

func newLabel(name, text string) *dto.LabelPair {
	return &dto.LabelPair{Name: &name, Value: new(labelValue(text))}
}

// labelValue returns the value of a label for a key or a group. Different keys get different values.
func labelValue(key string) string {
	// Prometheus would reject the whole scrape for a key that is not UTF-8. A key that starts with a quotation mark could
	// equal the quoted form of another key.
	label := key
	if !utf8.ValidString(key) || strings.HasPrefix(key, `"`) {
		label = strconv.Quote(key)
	}
	if len(label) <= maxLabel {
		return label
	}

	// The result is longer than maxLabel, so it cannot equal a label that was not shortened.
	start := strings.ToValidUTF8(label[:maxLabel], "") // the cut may have split a character
	hash := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%s...%x", start, hash[:16])
}

// Families returns the metrics in a snapshot, for the semaphores whose keys are visible. Exporter is not a
// prometheus.Collector, because a registry would validate and sort thousands of series on every scrape.
func (e *Exporter) Families(snap Snapshot, visible func(key string) bool) []*dto.MetricFamily {
	if e.selection.limit == 0 {
		return nil
	}

	snap = snap.where(func(s sample) bool { return visible(s.series.key) })

	success := 0.0
	if snap.complete {
		success = 1
	}
	families := []*dto.MetricFamily{
		singleGauge("scrape_success", "1 if this scrape could read all selected semaphores.", success),
		singleGauge("scrape_omitted", "Matching semaphores that have no metrics because of --metrics-limit.", float64(snap.omitted)),
	}

	withOldestWait := snap.where(func(s sample) bool { return s.info.OldestWait != semaphore.UnknownAge })
	withOldestGrant := snap.where(func(s sample) bool { return s.oldestGrant != semaphore.UnknownAge })
	withRate := snap.where(func(s sample) bool { return s.info.Settings.Rate.Amount > 0 })
	withBudget := snap.where(func(s sample) bool { return s.info.Settings.Budget.Amount > 0 })
	withCost := snap.where(func(s sample) bool { return s.info.Settings.Budget.Amount > 0 || s.info.Counters.CostTotal > 0 })
	families = append(families,
		snap.gauges("capacity", "Permits that can be held at once.",
			func(s sample) float64 { return float64(s.info.Capacity) }),
		snap.gauges("permits_in_use", "Permits in live grants.",
			func(s sample) float64 { return float64(s.info.InUse) }),
		snap.gauges("waiters", "Requests in the queue.",
			func(s sample) float64 { return float64(s.info.Waiters) }),
		snap.gauges("groups", "Groups that hold permits, wait, are paused, have an override or have a bucket that is not full.",
			func(s sample) float64 { return float64(s.info.Groups) }),
		withOldestWait.gauges("oldest_wait_seconds", "Age of the oldest waiter. Absent while it is unknown.",
			func(s sample) float64 { return s.info.OldestWait.Seconds() }),
		withOldestGrant.gauges("oldest_grant_seconds", "Age of the oldest live grant, not counting raw clients. Absent while it is unknown.",
			func(s sample) float64 { return s.oldestGrant.Seconds() }),
		snap.gauges("next_start_seconds", "Time until the pause, the rate and the budget allow a grant.",
			func(s sample) float64 { return s.info.NextStart.Seconds() }),
		snap.gauges("paused_seconds", "Time until the pause ends.",
			func(s sample) float64 { return s.info.Paused.Seconds() }),
		snap.counters("releases_total", "Grants that were released.",
			func(s sample) float64 { return float64(s.info.Counters.Releases) }),
		snap.counters("expirations_total", "Leases that expired.",
			func(s sample) float64 { return float64(s.info.Counters.Expirations) }),
		snap.counters("refused_total", "Requests that got no permit and did not wait.",
			func(s sample) float64 { return float64(s.info.Counters.Refused) }),
		snap.counters("wait_timeouts_total", "Waits that reached their time limit without a permit.",
			func(s sample) float64 { return float64(s.info.Counters.WaitTimeouts) }),
		snap.counters("queue_full_total", "Requests that got QUEUEFULL from this server.",
			func(s sample) float64 { return float64(s.series.queueFull.Load()) }),
		snap.counters("held_seconds_total", "Time for which the grants that have ended were held.",
			func(s sample) float64 { return s.info.Counters.HeldTotal.Seconds() }),
		snap.waitHistograms(),
		snap.waitReasons(),
		withRate.gauges("rate_per_second", "Grants per second that the rate allows.",
			func(s sample) float64 { return perSecond(s.info.Settings.Rate) }),
		withBudget.gauges("budget_per_second", "Cost per second that the budget allows.",
			func(s sample) float64 { return perSecond(s.info.Settings.Budget) }),
		withBudget.gauges("budget_available", "Tokens in the budget. Negative in debt.",
			func(s sample) float64 { return float64(s.info.BudgetAvailable) }),
		// This is no counter, because Prometheus would take each refund for a reset, and count the whole sum again.
		withCost.gauges("cost", "Sum of the costs that were charged to a budget. A refund lowers it.",
			func(s sample) float64 { return float64(s.info.Counters.CostTotal) }),
	)
	if e.exportMissing {
		families = append(families, snap.gauges("permits_missing", "Permits that are neither free nor held.",
			func(s sample) float64 { return float64(s.info.Missing) }))
	}

	// The encoder rejects a family without series.
	return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 })
}

func perSecond(r semaphore.OptionalRate) float64 { return float64(r.Amount) / r.Period.Seconds() }

// where returns a snapshot with only the samples that match. It copies them, because other scrapes share them.
func (snap Snapshot) where(matches func(sample) bool) Snapshot {
	snap.samples = slices.DeleteFunc(slices.Clone(snap.samples), func(s sample) bool { return !matches(s) })
	return snap
}

// gauges returns a family with one gauge per semaphore.
func (snap Snapshot) gauges(name, help string, value func(sample) float64) *dto.MetricFamily {
	family := newFamily(name, help, dto.MetricType_GAUGE)
	for _, s := range snap.samples {
		gauge := &dto.Gauge{Value: new(value(s))}
		family.Metric = append(family.Metric, &dto.Metric{Label: s.series.labels, Gauge: gauge})
	}
	return family
}

// counters returns a family with one counter per semaphore.
func (snap Snapshot) counters(name, help string, value func(sample) float64) *dto.MetricFamily {
	family := newFamily(name, help, dto.MetricType_COUNTER)
	for _, s := range snap.samples {
		counter := &dto.Counter{Value: new(value(s))}
		family.Metric = append(family.Metric, &dto.Metric{Label: s.series.labels, Counter: counter})
	}
	return family
}

// waitReasons returns a family with one gauge for each semaphore that has waiters. The reason is a label.
func (snap Snapshot) waitReasons() *dto.MetricFamily {
	family := newFamily("wait_reason", "1 for the reason why the waiters wait. Absent without waiters.", dto.MetricType_GAUGE)
	for _, s := range snap.samples {
		if s.info.WaitReason == semaphore.WaitNone {
			continue
		}
		reason := newLabel("reason", s.info.WaitReason.String())
		labels := append([]*dto.LabelPair{reason}, s.series.labels...)
		family.Metric = append(family.Metric, &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: new(1.0)}})
	}
	return family
}

func (snap Snapshot) waitHistograms() *dto.MetricFamily {
	const help = "Time that this server's clients spent in the queue. Excludes immediate grants."
	family := newFamily("wait_seconds", help, dto.MetricType_HISTOGRAM)
	for _, s := range snap.samples {
		metric := &dto.Metric{}
		_ = s.series.waits.Write(metric) // never fails for a histogram
		metric.Label = s.series.labels   // after Write, which overwrites it
		family.Metric = append(family.Metric, metric)
	}
	return family
}

// singleGauge returns a family with one gauge and no labels.
func singleGauge(name, help string, value float64) *dto.MetricFamily {
	family := newFamily(name, help, dto.MetricType_GAUGE)
	family.Metric = []*dto.Metric{{Gauge: &dto.Gauge{Value: &value}}}
	return family
}

func newFamily(name, help string, kind dto.MetricType) *dto.MetricFamily {
	return &dto.MetricFamily{Name: new(prefix + name), Help: &help, Type: &kind}
}
