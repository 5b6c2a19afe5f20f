package session

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// metrics holds the Prometheus metrics of a Service. The help texts in newMetrics describe the fields.
type metrics struct {
	commands []prometheus.Counter   // by the index of the command
	errors   *prometheus.CounterVec // by code

	waiting     prometheus.Gauge
	waitGranted prometheus.Observer
	waitFailed  prometheus.Observer
	hangups     prometheus.Counter

	grantsImmediate prometheus.Counter
	grantsWaited    prometheus.Counter
	grantsReplayed  prometheus.Counter
	releases        prometheus.Counter
	renewals        prometheus.Counter
	revoked         prometheus.Counter
}

// newMetrics creates the metrics and registers them with reg, which may be nil.
func newMetrics(reg prometheus.Registerer, table *command.Table) *metrics {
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

	// A subcommand shares the counter of its container, which keeps the number of series small.
	byCommand := counterVec("semserver_commands_total", "command", "Commands received, by name.")
	var commands []prometheus.Counter
	for _, spec := range table.All() {
		commands = append(commands, byCommand.WithLabelValues(spec.Name))
	}

	// An alert watches the increase of OOM. It would miss the first error if that one created the series.
	byCode := counterVec("semserver_errors_total", "code", "Error replies by code. NOPERMIT counts acquires that got no permit.")
	byCode.WithLabelValues(string(semaphore.CodeOOM))

	return &metrics{
		commands: commands,
		errors:   byCode,

		waiting:     gauge("semserver_waiting_requests", "Requests of this server's clients that are waiting for a permit."),
		waitGranted: waits.WithLabelValues("granted"),
		waitFailed:  waits.WithLabelValues("not_granted"),
		hangups:     counter("semserver_waiter_disconnects_total", "Waits that ended because the client disconnected."),

		grantsImmediate: grants.WithLabelValues("immediate"),
		grantsWaited:    grants.WithLabelValues("waited"),
		grantsReplayed:  grants.WithLabelValues("replayed"),
		releases:        counter("semserver_releases_total", "Successful releases."),
		renewals:        counter("semserver_renewals_total", "Successful renewals."),
		revoked:         counter("semserver_grants_revoked_total", "Grants revoked because they could not be delivered."),
	}
}

// countImmediate counts the reply to a request that did not wait. Errors are counted in CountError.
func (m *metrics) countImmediate(request semaphore.Request, reply semaphore.Reply) {
	n, _ := reply.Value.(semaphore.Number)
	wasHeld := n != 0

	switch request.(type) {
	case semaphore.Acquire:
		m.countAcquire(reply, m.grantsImmediate)
	case semaphore.Release:
		if wasHeld {
			m.releases.Inc()
		}
	case semaphore.Renew:
		if wasHeld {
			m.renewals.Inc()
		}
	}
}

// countWaited counts the reply to a queued Acquire.
func (m *metrics) countWaited(reply semaphore.Reply, waited time.Duration) {
	m.countAcquire(reply, m.grantsWaited)
	if _, granted := reply.Value.(*semaphore.Grant); granted {
		m.waitGranted.Observe(waited.Seconds())
	} else {
		m.waitFailed.Observe(waited.Seconds())
	}
}

// countAcquire counts the reply to an Acquire. A grant that is not a replay goes to newGrants.
func (m *metrics) countAcquire(reply semaphore.Reply, newGrants prometheus.Counter) {
	if reply.Err != nil {
		return
	}
	grant, granted := reply.Value.(*semaphore.Grant)
	switch {
	case !granted:
		// On the Redis port, this reply is a null rather than an error. Count it under the error code that the HTTP
		// API uses for it.
		m.errors.WithLabelValues("NOPERMIT").Inc()
	case grant.Replayed:
		m.grantsReplayed.Inc()
	default:
		newGrants.Inc()
	}
}

// CountCommand counts a command that a client has sent.
func (s *Service) CountCommand(spec *command.Spec) { s.metrics.commands[spec.Index()].Inc() }

// CountError counts an error reply, and returns it as the client sees it. An error without a code gets ERR.
func (s *Service) CountError(err error) error {
	coded, ok := errors.AsType[*semaphore.Error](err)
	if !ok {
		coded = &semaphore.Error{Code: semaphore.CodeInvalid, Message: err.Error()}
	}

	// Disconnects are normal, and have their own counters. Under ERR they would look like invalid requests.
	if coded != ErrClientGone {
		s.metrics.errors.WithLabelValues(string(coded.Code)).Inc()
	}
	return coded
}

// Stats are the totals of a service, as far as INFO shows them.
type Stats struct {
	Commands, Releases, Renewals                                 int64
	GrantsImmediate, GrantsWaited, GrantsReplayed, GrantsRevoked int64
	Waiting                                                      int64 // at this moment
	WaiterDisconnects                                            int64
}

// Stats reads the totals from the metrics.
func (s *Service) Stats() Stats {
	m := s.metrics
	stats := Stats{
		Releases:          valueOf(m.releases),
		Renewals:          valueOf(m.renewals),
		GrantsImmediate:   valueOf(m.grantsImmediate),
		GrantsWaited:      valueOf(m.grantsWaited),
		GrantsReplayed:    valueOf(m.grantsReplayed),
		GrantsRevoked:     valueOf(m.revoked),
		Waiting:           valueOf(m.waiting),
		WaiterDisconnects: valueOf(m.hangups),
	}
	for _, count := range m.commands {
		stats.Commands += valueOf(count)
	}
	return stats
}

// valueOf reads a counter or a gauge.
func valueOf(m prometheus.Metric) int64 {
	var sample dto.Metric
	_ = m.Write(&sample)                                              // never fails for these kinds
	return int64(sample.Counter.GetValue() + sample.Gauge.GetValue()) // one of them is nil, which reads as 0
}
