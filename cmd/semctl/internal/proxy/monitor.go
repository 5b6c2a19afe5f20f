package proxy

import (
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// results returns the values of the label "result". Apart from the first three, they are the codes of the rejections.
func results() []string {
	return []string{
		"granted", "failed_open", "exempt",
		"nopermit", "queuefull", "err", "toomany", "unavailable", "oom", "notheld", "canceled", "shutdown", "internal",
	}
}

// metrics describe this replica. Those of the semaphores come from semserver.
type metrics struct {
	registry *prometheus.Registry

	requests       *prometheus.CounterVec
	waiting        prometheus.Gauge
	waitSeconds    prometheus.Histogram
	active         prometheus.Gauge
	lost           prometheus.Counter
	responses      *prometheus.CounterVec
	upstreamErrors prometheus.Counter
	pauses         prometheus.Counter
	usageTokens    prometheus.Counter
	missingUsage   prometheus.Counter
}

func newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	factory := promauto.With(prometheus.WrapRegistererWithPrefix("semctl_proxy_", registry))
	counter := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return factory.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}

	m := &metrics{
		registry: registry,
		requests: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "requests_total",
			Help: "Requests, by how their wait for a permit ended.",
		}, []string{"result"}),
		waiting: gauge("waiting_requests", "Requests that wait for their body or for a permit."),
		waitSeconds: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "wait_seconds",
			Help:    "Time until a request got its permits or was rejected.",
			Buckets: []float64{0.001, 0.005, 0.025, 0.1, 0.5, 1, 2.5, 5, 10, 30, 60, 300},
		}),
		active: gauge("active_requests", "Requests that are being forwarded, other than exempt ones."),
		lost:   counter("lost_permits_total", "Forwarded requests that were canceled because they lost a permit."),
		responses: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "upstream_responses_total",
			Help: "Responses of the upstream, by HTTP status.",
		}, []string{"code"}),
		upstreamErrors: counter("upstream_errors_total", "Requests to which the upstream sent no response, or only a part of one."),
		pauses:         counter("pauses_total", "Pauses that the upstream has asked for, as with a 429."),
		usageTokens:    counter("usage_tokens_total", "LLM tokens that the upstream has reported, with --cost-from-usage."),
		missingUsage:   counter("missing_usage_total", "Calls that have ended without a usage, with --cost-from-usage."),
	}

	// Export each result from the start. Otherwise rate() would miss its first increase.
	for _, result := range results() {
		m.requests.WithLabelValues(result)
	}
	return m
}

// monitorHandler serves the probes and metrics. They have a port of their own, because every path on the other one belongs
// to the upstream.
func (p *Proxy) monitorHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(p.metrics.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, "ok") // fails only if the caller is gone
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := p.ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
	return mux
}
