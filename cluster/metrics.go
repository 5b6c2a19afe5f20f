package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/fsm"
)

// Metrics holds a node's Prometheus metrics.
type Metrics struct {
	commit          prometheus.Histogram
	snapshotSeconds prometheus.Histogram
	snapshotBytes   prometheus.Gauge
	leaderships     prometheus.Counter
	staleEntries    prometheus.Counter
	uncertain       prometheus.Counter
	lostNodes       prometheus.Counter
	registerer      prometheus.Registerer
}

// NewMetrics creates and registers the metrics for one node.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "semserver_commit_seconds", Help: "Time from forming a batch to receiving its replies.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}),
		snapshotSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "semserver_snapshot_seconds", Help: "Time to write a snapshot.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 10),
		}),
		snapshotBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "semserver_snapshot_bytes", Help: "Size of the last snapshot written.",
		}),
		leaderships: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "semserver_leaderships_total", Help: "How often this node became leader.",
		}),
		staleEntries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "semserver_void_entries_total", Help: "Entries that had no effect because the term changed while they were proposed.",
		}),
		uncertain: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "semserver_uncertain_total", Help: "Requests that were answered UNCERTAIN: their outcome was not known in time.",
		}),
		lostNodes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "semserver_lost_nodes_total", Help: "Node processes that this leader declared lost or stopped.",
		}),
		registerer: reg,
	}
	reg.MustRegister(m.commit, m.snapshotSeconds, m.snapshotBytes, m.leaderships, m.staleEntries, m.uncertain, m.lostNodes)
	return m
}

// observe registers the metrics that are read from the node at scrape time.
func (m *Metrics) observe(n *Node) {
	gauge := func(name, help string, read func() float64) {
		m.registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
	}
	counter := func(name, help string, read func(fsm.Stats) int64) {
		m.registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help},
			func() float64 { return float64(read(n.stateMachine.view.Load().stats)) }))
	}
	state := func(name, help string, read func(fsm.Stats) int64) {
		gauge(name, help, func() float64 { return float64(read(n.stateMachine.view.Load().stats)) })
	}
	state("semserver_semaphores", "Semaphores.", func(s fsm.Stats) int64 { return s.Semaphores })
	state("semserver_holders", "Live grants.", func(s fsm.Stats) int64 { return s.Holders })
	state("semserver_permits_in_use", "Permits in live grants.", func(s fsm.Stats) int64 { return s.InUse })
	state("semserver_waiters", "Requests in wait queues.", func(s fsm.Stats) int64 { return s.Waiters })
	state("semserver_permits_quarantined", "Permits out of circulation after their lease expired.", func(s fsm.Stats) int64 { return s.Quarantined })
	state("semserver_orphans", "Waiters whose node was lost.", func(s fsm.Stats) int64 { return s.Disconnected })
	counter("semserver_state_grants_total", "Grants that this state machine has made.", func(s fsm.Stats) int64 { return s.Granted })
	counter("semserver_state_releases_total", "Grants that were released.", func(s fsm.Stats) int64 { return s.Released })
	counter("semserver_state_wait_timeouts_total", "Waits that reached their deadline.", func(s fsm.Stats) int64 { return s.TimedOut })
	counter("semserver_semaphores_removed_total", "Semaphores removed because they were idle.", func(s fsm.Stats) int64 { return s.Removed })
	counter("semserver_expirations_total", "Leases that expired.", func(s fsm.Stats) int64 { return s.Expired })
	counter("semserver_reconciled_total", "Permits restored by SEM.RECONCILE.", func(fsm.Stats) int64 { return 0 })
	gauge("semserver_proposals_queued", "Requests waiting to be proposed.", func() float64 { queued, _ := n.batcher.load(); return float64(queued) })
	flag := func(name, help string, read func() bool) {
		gauge(name, help, func() float64 {
			if read() {
				return 1
			}
			return 0
		})
	}
	flag("semserver_leader", "1 while this node is the leader.", func() bool { return n.proposer.isLeader() })
	flag("semserver_ready", "1 while this node can serve requests.", func() bool { return n.Ready() == nil })
	flag("semserver_disk_healthy", "0 while writes to the data directory fail or stall.", func() bool { return n.store.Health() == nil })
	gauge("semserver_guests", "Followers that forward their requests to this node.", func() float64 { return float64(n.followers.Connected()) })
}
