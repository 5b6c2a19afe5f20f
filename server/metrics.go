package server

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// connMetrics counts the connections. Package session counts what they do.
type connMetrics struct {
	open             atomic.Int64
	rejected         atomic.Int64
	failedHandshakes atomic.Int64
}

// register exports the counts to reg, which may be nil. They are plain numbers, because INFO reads them too.
func (m *connMetrics) register(reg prometheus.Registerer) {
	read := func(n *atomic.Int64) func() float64 {
		return func() float64 { return float64(n.Load()) }
	}

	factory := promauto.With(reg)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "semserver_connections",
		Help: "Open client connections.",
	}, read(&m.open))
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "semserver_connections_rejected_total",
		Help: "Connections rejected by a limit or by protected mode.",
	}, read(&m.rejected))
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "semserver_tls_handshakes_failed_total",
		Help: "Failed TLS handshakes with clients. The debug log has the reasons.",
	}, read(&m.failedHandshakes))
}
