package redisbackend

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// Metrics holds the Prometheus metrics of one server. They do not include other servers on the same Redis.
type Metrics struct {
	factory promauto.Factory

	callSeconds, callRequests, passSeconds prometheus.Histogram
	repeated                               *prometheus.CounterVec

	granted, released, timedOut, expired, revoked, uncertain prometheus.Counter
	reconciled, removed, passes                              prometheus.Counter
}

// NewMetrics creates and registers the metrics of one Engine.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	f := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return f.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	return &Metrics{
		factory: f,
		callSeconds: histogram("semserver_redis_call_seconds", "Round-trip time of a function call.",
			prometheus.ExponentialBuckets(0.0001, 2, 16)),
		callRequests: histogram("semserver_redis_call_requests", "Requests per function call.",
			[]float64{0, 1, 2, 4, 8, 16, 32, 64, 128, 256, script.MaxOps}),
		passSeconds: histogram("semserver_reconcile_pass_seconds", "Duration of a reconciler pass.",
			prometheus.ExponentialBuckets(0.01, 2, 16)),
		repeated: f.NewCounterVec(prometheus.CounterOpts{
			Name: "semserver_redis_repeated_calls_total", Help: "Retried function calls, by reason: down, late or unknown.",
		}, []string{"why"}),
		granted:    counter("semserver_state_grants_total", "Grants issued."),
		released:   counter("semserver_state_releases_total", "Grants released."),
		timedOut:   counter("semserver_state_wait_timeouts_total", "Waits that ended without a grant."),
		expired:    counter("semserver_expirations_total", "Leases that expired."),
		revoked:    counter("semserver_redis_given_back_total", "Grants revoked because they never reached their client."),
		uncertain:  counter("semserver_uncertain_total", "Requests answered UNCERTAIN."),
		reconciled: counter("semserver_reconciled_total", "Permits restored by SEM.RECONCILE and the reconciler."),
		removed:    counter("semserver_semaphores_removed_total", "Idle semaphores removed by the reconciler."),
		passes:     counter("semserver_reconcile_passes_total", "Reconciler passes completed."),
	}
}

func (m *Metrics) registerGauges(waiters func() int64, ready func() error) {
	m.factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "semserver_waiters", Help: "Requests waiting at this server."},
		func() float64 { return float64(waiters()) })
	m.factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "semserver_ready", Help: "1 while Redis is usable."}, func() float64 {
		if ready() != nil {
			return 0
		}
		return 1
	})
}

func (m *Metrics) countCall(took time.Duration, requests int) {
	m.callSeconds.Observe(took.Seconds())
	m.callRequests.Observe(float64(requests))
}

func (m *Metrics) countPass(took time.Duration) {
	m.passes.Inc()
	m.passSeconds.Observe(took.Seconds())
}

func (m *Metrics) countReply(request any, r semaphore.Reply) {
	if r.Err != nil {
		if errors.Is(r.Err, &semaphore.Error{Code: semaphore.CodeUncertain}) {
			m.uncertain.Inc()
		}
		return
	}
	n, _ := r.Value.(semaphore.Number)
	switch request := request.(type) {
	case semaphore.Acquire:
		if g, granted := r.Value.(*semaphore.Grant); granted && !g.Replayed {
			m.granted.Inc()
		} else if !granted && request.Wait > 0 {
			m.timedOut.Inc()
		}
	case semaphore.Release:
		m.released.Add(float64(n))
	case semaphore.Reconcile:
		m.reconciled.Add(float64(n))
	case script.Revoke:
		m.revoked.Add(float64(n))
	}
}
