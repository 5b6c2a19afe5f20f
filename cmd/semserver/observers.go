package main

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/cmd/semserver/internal/eventlog"
	"github.com/semserver/semserver/internal/history"
	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/semaphore"
)

// observers are the three parts that record what happens to semaphores. Together they are the session.Observer.
type observers struct {
	*eventlog.Log // embedded, because only the log wants to know of this server's expired leases, revoked grants, backups and restores

	exporter *metrics.Exporter
	history  *history.History
}

func newObservers(cfg *config, registry prometheus.Registerer, ready func() error) *observers {
	exporter := metrics.New(cfg.metrics, ready)
	return &observers{
		Log:      eventlog.New(cfg.log, registry),
		exporter: exporter,
		history:  history.New(cfg.history, exporter),
	}
}

// Replied implements session.Observer.
func (o *observers) Replied(client semaphore.Client, request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	o.exporter.Replied(request, reply, waited)
	o.Log.Replied(client, request, reply, waited)
}
