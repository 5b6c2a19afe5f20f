package server

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/semaphore"
)

// Metrics holds the Prometheus metrics of a Server. It must not be shared between servers.
type Metrics struct {
	commands, errors        *prometheus.CounterVec
	connections, waiting    prometheus.Gauge
	waitGranted, waitFailed prometheus.Observer

	grantsImmediate, grantsWaited, grantsReplayed prometheus.Counter
	releases, renewals, revoked                   prometheus.Counter
	hangups, rejected, failedHandshakes           prometheus.Counter
}

// NewMetrics creates the metrics and registers them with reg, which may be nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	counterVec := func(name, label, help string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return factory.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	grants := counterVec("semserver_grants_total", "kind", "Grants by kind, including revoked ones.")
	waits := factory.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "semserver_acquire_wait_seconds",
		Help:    "Time spent in the wait queue, by outcome. Excludes immediate grants.",
		Buckets: prometheus.ExponentialBuckets(0.001, 4, 12),
	}, []string{"outcome"})
	return &Metrics{
		commands:         counterVec("semserver_commands_total", "command", "Commands received, by name."),
		errors:           counterVec("semserver_refusals_total", "code", "Error replies by code. NULL counts acquires that got no permit."),
		connections:      gauge("semserver_connections", "Open client connections."),
		waiting:          gauge("semserver_waiting_clients", "Clients that are waiting for a permit."),
		waitGranted:      waits.WithLabelValues("granted"),
		waitFailed:       waits.WithLabelValues("none"),
		grantsImmediate:  grants.WithLabelValues("immediate"),
		grantsWaited:     grants.WithLabelValues("waited"),
		grantsReplayed:   grants.WithLabelValues("replayed"),
		releases:         counter("semserver_releases_total", "Successful releases."),
		renewals:         counter("semserver_renewals_total", "Successful renewals."),
		revoked:          counter("semserver_grants_given_back_total", "Grants revoked because they could not be delivered."),
		hangups:          counter("semserver_hangups_total", "Clients that disconnected while waiting."),
		rejected:         counter("semserver_connections_refused_total", "Connections rejected by a limit or by protected mode."),
		failedHandshakes: counter("semserver_tls_handshakes_failed_total", "Failed TLS handshakes with clients. The debug log has the reasons."),
	}
}

// countImmediate counts the reply to a request that did not wait. Errors are counted in countError.
func (m *Metrics) countImmediate(request semaphore.Request, reply semaphore.Reply) {
	n, _ := reply.Value.(semaphore.Number)
	switch request.(type) {
	case semaphore.Acquire:
		m.countAcquire(reply, m.grantsImmediate)
	case semaphore.Release:
		if n != 0 {
			m.releases.Inc()
		}
	case semaphore.Renew:
		if n != 0 {
			m.renewals.Inc()
		}
	}
}

// countWaited counts the reply to a queued Acquire.
func (m *Metrics) countWaited(reply semaphore.Reply, waited time.Duration) {
	m.countAcquire(reply, m.grantsWaited)
	if reply.Value != nil {
		m.waitGranted.Observe(waited.Seconds())
	} else {
		m.waitFailed.Observe(waited.Seconds())
	}
}

func (m *Metrics) countAcquire(reply semaphore.Reply, newGrants prometheus.Counter) {
	switch grant, ok := reply.Value.(*semaphore.Grant); {
	case ok && grant.Replayed:
		m.grantsReplayed.Inc()
	case ok:
		newGrants.Inc()
	case reply.Err == nil:
		m.errors.WithLabelValues("NULL").Inc()
	}
}

// countError counts an error reply, and returns it as the client sees it. An error without a code gets ERR.
func (m *Metrics) countError(err error) error {
	var e *semaphore.Error
	if !errors.As(err, &e) {
		e = &semaphore.Error{Code: semaphore.CodeInvalid, Message: err.Error()}
	}
	m.errors.WithLabelValues(string(e.Code)).Inc()
	return e
}

// metricValue reads a counter or a gauge.
func metricValue(m prometheus.Metric) int64 {
	var d dto.Metric
	if m.Write(&d) != nil {
		return 0
	}
	return int64(d.GetCounter().GetValue() + d.GetGauge().GetValue())
}
