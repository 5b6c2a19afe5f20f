package redisbackend

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/upkeep"
	"github.com/semserver/semserver/semaphore"
)

// Metrics holds the Prometheus metrics of one server. They do not include other servers on the same Redis. The help
// texts in NewMetrics describe the fields.
type Metrics struct {
	factory promauto.Factory // registers the metrics that need the engine; see registerEngine

	callSeconds  prometheus.Histogram
	callRequests prometheus.Histogram
	repeated     *prometheus.CounterVec // by reason

	granted   prometheus.Counter
	released  prometheus.Counter
	timedOut  prometheus.Counter
	revoked   prometheus.Counter
	uncertain prometheus.Counter

	reconciled prometheus.Counter
	upkeep     upkeep.Metrics
}

// NewMetrics creates and registers the metrics of one Engine.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &Metrics{
		factory: factory,

		callSeconds: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "semserver_redis_call_duration_seconds",
			Help:    "Round-trip time of a function call.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}),
		callRequests: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "semserver_redis_call_requests",
			Help:    "Requests per function call.",
			Buckets: []float64{0, 1, 2, 4, 8, 16, 32, 64, 128, 256, script.MaxOps},
		}),
		repeated: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "semserver_redis_call_retries_total",
			Help: "Retried function calls, by reason: Redis was down, the call arrived late, or its outcome is unknown.",
		}, []string{"reason"}),

		granted:   counter("semserver_backend_grants_total", "Grants made through this server."),
		released:  counter("semserver_backend_releases_total", "Grants released through this server."),
		timedOut:  counter("semserver_backend_wait_timeouts_total", "Waits at this server that ended without a grant."),
		revoked:   counter("semserver_backend_grants_revoked_total", "Grants revoked because they never reached their client."),
		uncertain: counter("semserver_uncertain_requests_total", "Requests that got UNCERTAIN, because their outcome was not known in time."),

		reconciled: counter("semserver_permits_reconciled_total", "Missing permits replenished by SEM.RECONCILE and the reconciler."),

		upkeep: upkeep.Metrics{
			Expired: counter("semserver_expirations_total", "Leases that expired."),

			Passes: counter("semserver_reconcile_passes_total", "Reconciler passes completed."),
			PassSeconds: factory.NewHistogram(prometheus.HistogramOpts{
				Name:    "semserver_reconcile_pass_duration_seconds",
				Help:    "Duration of a reconciler pass.",
				Buckets: prometheus.ExponentialBuckets(0.01, 2, 16),
			}),
			Deleted: counter("semserver_idle_semaphores_deleted_total", "Semaphores deleted because they were idle."),

			RestoredSemaphores: counter("semserver_redis_restored_semaphores_total", "Semaphores that this server has restored after Redis lost them."),
			RestoredPermits:    counter("semserver_redis_restored_permits_total", "Held permits that this server has restored after Redis lost them."),
			Unrestored:         counter("semserver_redis_unrestored_grants_total", "Grants that could not be restored after Redis lost them."),
		},
	}
}

// registerEngine registers the metrics that are read from the engine at scrape time.
func (m *Metrics) registerEngine(e *Engine) {
	gauge := func(name, help string, read func() int64) {
		m.factory.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
	}
	gauge("semserver_waiters", "Requests waiting at this server.", e.pool.waiters.Load)
	gauge("semserver_memory_used_bytes", "Size of the state, as it counts toward --max-memory.", e.UsedMemory)
	gauge("semserver_memory_max_bytes", "This server's --max-memory, or 0 for no limit.", func() int64 { return e.pool.Limits.MaxMemory })
	gauge("semserver_redis_awaited_replicas",
		"Redis replicas that must confirm a request, for the master with the fewest. 0 while Redis is not usable.",
		func() int64 { return int64(e.client.AwaitedReplicas()) })
	gauge("semserver_ready", "1 while Redis is usable, and the server has read all semaphores.", func() int64 {
		if e.Ready() != nil {
			return 0
		}
		return 1
	})

	m.factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "semserver_redis_write_losses_total",
		Help: "Times that Redis lost writes that it had acknowledged to this server, as in a crash, a flush or a failover.",
	}, func() float64 { return float64(e.keeper.LostWrites()) })
}

func (m *Metrics) countCall(took time.Duration, requests int) {
	m.callSeconds.Observe(took.Seconds())
	m.callRequests.Observe(float64(requests))
}

func (m *Metrics) countReply(request any, r semaphore.Reply) {
	if r.Err != nil {
		if errors.Is(r.Err, &semaphore.Error{Code: semaphore.CodeUncertain}) {
			m.uncertain.Inc()
		}
		return
	}

	count, _ := r.Value.(semaphore.Number)
	switch request := request.(type) {
	case semaphore.Acquire:
		grant, granted := r.Value.(*semaphore.Grant)
		if granted && !grant.Replayed {
			m.granted.Inc()
		}
		if !granted && request.Wait > 0 {
			m.timedOut.Inc()
		}
	case semaphore.Release:
		m.released.Add(float64(count))
	case semaphore.Reconcile:
		m.reconciled.Add(float64(count))
	case script.Revoke:
		m.revoked.Add(float64(count))
	}
}
