package cluster

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/fsm"
)

// Metrics holds a node's Prometheus metrics. The help texts in NewMetrics describe the fields.
type Metrics struct {
	factory promauto.Factory // registers the metrics that need the node; see observe

	commit          prometheus.Histogram
	snapshotSeconds prometheus.Histogram
	snapshotBytes   prometheus.Gauge
	leaderships     prometheus.Counter
	stallHandOvers  prometheus.Counter
	staleEntries    prometheus.Counter
	uncertain       prometheus.Counter
	lostNodes       prometheus.Counter
}

// NewMetrics creates and registers the metrics for one node.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &Metrics{
		factory: factory,
		commit: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "semserver_commit_duration_seconds",
			Help:    "Time from forming a batch to receiving its replies.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}),
		snapshotSeconds: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "semserver_snapshot_duration_seconds",
			Help:    "Time to write a snapshot.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 10),
		}),
		snapshotBytes: factory.NewGauge(prometheus.GaugeOpts{
			Name: "semserver_snapshot_size_bytes",
			Help: "Size of the last snapshot written.",
		}),
		leaderships:    counter("semserver_elections_won_total", "How often this node became leader."),
		stallHandOvers: counter("semserver_stall_handovers_total", "How often this node handed over leadership because it had stalled."),
		staleEntries:   counter("semserver_stale_entries_total", "Entries that had no effect because the term changed while they were proposed."),
		uncertain:      counter("semserver_uncertain_requests_total", "Requests that got UNCERTAIN, because their outcome was not known in time."),
		lostNodes:      counter("semserver_lost_nodes_total", "Node processes that this leader declared lost or stopped."),
	}
}

// observe registers the metrics that are read from the node at scrape time.
func (m *Metrics) observe(n *Node) {
	stats := func() fsm.Stats { return n.stateMachine.view.Load().stats }

	m.gaugeFunc("semserver_semaphores", "Semaphores that exist.",
		func() int64 { return stats().Semaphores })
	m.gaugeFunc("semserver_holders", "Live grants.",
		func() int64 { return stats().Holders })
	m.gaugeFunc("semserver_permits_in_use", "Permits in live grants.",
		func() int64 { return stats().InUse })
	m.gaugeFunc("semserver_permits_quarantined", "Permits out of circulation after their lease expired.",
		func() int64 { return stats().Quarantined })
	m.gaugeFunc("semserver_waiters", "Requests in wait queues.",
		func() int64 { return stats().Waiters })
	m.gaugeFunc("semserver_lost_node_waiters", "Waiters whose node has stopped or failed.",
		func() int64 { return stats().Disconnected })
	m.gaugeFunc("semserver_memory_used_bytes", "Size of the state, as it counts toward --max-memory.",
		n.UsedMemory)
	m.gaugeFunc("semserver_memory_max_bytes", "This node's --max-memory, or 0 for no limit.",
		func() int64 { return n.cfg.Limits.MaxMemory })

	m.counterFunc("semserver_backend_grants_total", "Grants made in the whole cluster.",
		func() int64 { return stats().Granted })
	m.counterFunc("semserver_backend_releases_total", "Grants released in the whole cluster.",
		func() int64 { return stats().Released })
	m.counterFunc("semserver_backend_wait_timeouts_total", "Waits in the whole cluster that reached their deadline.",
		func() int64 { return stats().TimedOut })
	m.counterFunc("semserver_expirations_total", "Leases that expired.",
		func() int64 { return stats().Expired })
	m.counterFunc("semserver_idle_semaphores_deleted_total", "Semaphores deleted because they were idle.",
		func() int64 { return stats().Removed })

	m.gaugeFunc("semserver_leader", "1 while this node is the leader.",
		func() int64 { return oneIf(n.proposer.isLeader()) })
	m.gaugeFunc("semserver_voters_unreachable", "Voting members of the cluster that do not answer.",
		func() int64 { return unreachableVoters(n.Members()) })
	m.gaugeFunc("semserver_ready", "1 while this node can serve requests, votes, and keeps up with the leader.",
		func() int64 { return oneIf(n.InSync() == nil) })
	m.gaugeFunc("semserver_disk_healthy", "0 while writes to the data directory fail or stall.",
		func() int64 { return oneIf(n.store.Health() == nil) })
	m.gaugeFunc("semserver_snapshot_due", "1 from when the log needs a snapshot until one has been written.",
		func() int64 { return oneIf(n.snapshotDue()) })
	m.gaugeFunc("semserver_forwarding_followers", "Followers that forward their requests to this node.",
		func() int64 { return int64(n.followers.Connected()) })
	m.gaugeFunc("semserver_requests_queued", "Requests waiting to be proposed.",
		func() int64 {
			queued, _ := n.batcher.Load()
			return int64(queued)
		})
}

func (m *Metrics) gaugeFunc(name, help string, read func() int64) {
	m.factory.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
}

func (m *Metrics) counterFunc(name, help string, read func() int64) {
	m.factory.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
}

func unreachableVoters(members []membership.Member) (count int64) {
	for _, member := range members {
		if member.Voter && member.Role == membership.RoleUnreachable {
			count++
		}
	}
	return count
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
