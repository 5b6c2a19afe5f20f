package monitor

import (
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

const prefix = "semserver_semaphore_"

// definition describes a gauge or, if its name ends in _total, a counter.
type definition struct {
	name, help string
	value      func(sample) float64
}

func definitions() []definition {
	return []definition{
		{"capacity", "Permits that can be held at once.", func(s sample) float64 { return float64(s.Capacity) }},
		{"permits_in_use", "Permits in live grants.", func(s sample) float64 { return float64(s.InUse) }},
		{"waiters", "Requests in the queue.", func(s sample) float64 { return float64(s.Waiters) }},
		{"groups", "Groups that hold permits, wait, or have an override.", func(s sample) float64 { return float64(s.Groups) }},
		{"oldest_wait_seconds", "Age of the oldest waiter.", func(s sample) float64 { return s.OldestWait.Seconds() }},
		{"oldest_grant_seconds", "Age of the oldest live grant.", func(s sample) float64 { return s.oldestGrant.Seconds() }},
		{"next_start_seconds", "Time until the rate and the pause allow a grant.", func(s sample) float64 { return s.NextStart.Seconds() }},
		{"paused_seconds", "Time until the pause ends.", func(s sample) float64 { return s.Paused.Seconds() }},
		{"releases_total", "Grants that were released.", func(s sample) float64 { return float64(s.Counters.Releases) }},
		{"expirations_total", "Leases that expired.", func(s sample) float64 { return float64(s.Counters.Expirations) }},
		{"queue_full_total", "Requests that this server answered QUEUEFULL.", func(s sample) float64 { return float64(s.queueFull.Load()) }},
	}
}

// series holds what this server counts for a selected semaphore.
type series struct {
	key       string
	labels    []*dto.LabelPair
	waits     prometheus.Histogram
	queueFull atomic.Int64
}

func newSeries(key string) *series {
	return &series{
		key: key, labels: []*dto.LabelPair{{Name: new("semaphore"), Value: new(labelValue(key))}},
		waits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: prefix + "wait_seconds", Buckets: []float64{0.01, 0.1, 1, 5, 15, 60, 300, 1800},
		}),
	}
}

// labelValue quotes a key that is not UTF-8, because Prometheus would reject the whole scrape. It also quotes a key
// that looks quoted, so that no two keys share a value.
func labelValue(key string) string {
	if !utf8.ValidString(key) || strings.HasPrefix(key, `"`) {
		return strconv.Quote(key)
	}
	return key
}

func (s snapshot) families() []*dto.MetricFamily {
	complete := 0.0
	if s.complete {
		complete = 1
	}
	families := []*dto.MetricFamily{
		gauge("scrape_success", "1 if this scrape could read all selected semaphores.", complete),
		gauge("scrape_omitted", "Matching semaphores that have no metrics because of --metrics-limit.", float64(s.omitted)),
	}
	if len(s.samples) == 0 { // a family must not be empty
		return families
	}
	for _, d := range definitions() {
		families = append(families, d.family(s.samples))
	}
	return append(families, waitHistograms(s.samples))
}

func newFamily(name, help string, kind dto.MetricType) *dto.MetricFamily {
	return &dto.MetricFamily{Name: new(prefix + name), Help: &help, Type: &kind}
}

func gauge(name, help string, value float64) *dto.MetricFamily {
	f := newFamily(name, help, dto.MetricType_GAUGE)
	f.Metric = []*dto.Metric{{Gauge: &dto.Gauge{Value: &value}}}
	return f
}

func (d definition) family(samples []sample) *dto.MetricFamily {
	kind := dto.MetricType_GAUGE
	if strings.HasSuffix(d.name, "_total") {
		kind = dto.MetricType_COUNTER
	}
	f := newFamily(d.name, d.help, kind)
	for _, s := range samples {
		metric := &dto.Metric{Label: s.labels}
		if kind == dto.MetricType_COUNTER {
			metric.Counter = &dto.Counter{Value: new(d.value(s))}
		} else {
			metric.Gauge = &dto.Gauge{Value: new(d.value(s))}
		}
		f.Metric = append(f.Metric, metric)
	}
	return f
}

func waitHistograms(samples []sample) *dto.MetricFamily {
	f := newFamily("wait_seconds", "Time that this server's clients spent in the queue. Excludes immediate grants.", dto.MetricType_HISTOGRAM)
	for _, s := range samples {
		metric := &dto.Metric{}
		_ = s.waits.Write(metric) // never fails for a histogram
		metric.Label = s.labels
		f.Metric = append(f.Metric, metric)
	}
	return f
}
