package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/internal/httpapi"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/redisbackend"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

// backend is a *cluster.Node or a *redisbackend.Engine.
type backend interface {
	semaphore.Backend
	// Ready returns nil if the backend can execute requests, and otherwise the reason.
	Ready() error
	// OutOfMemory reports whether new acquires can fail with OOM. That does not affect Ready.
	OutOfMemory() bool
	// Halt fails all pending requests.
	Halt()
	Close() error
}

// openCluster sets a.backend, and adds the backend's hooks to the server's configuration. So does openRedis.
func (a *app) openCluster(registry prometheus.Registerer, serverConfig *server.Config) error {
	cfg := a.cfg.cluster
	cfg.Metrics = cluster.NewMetrics(registry)
	cfg.Expired = a.observers.Expired
	cfg.Applied = a.observers.history.Applied
	cfg.Tallied = a.observers.exporter.Groups.Add
	cfg.Stopped = a.fail
	cfg.Fatal = func(err error) { a.cfg.exit(logExit(a.cfg.log, err)) }

	node, err := cluster.Open(cfg)
	if err != nil {
		return fmt.Errorf("start node: %w", err)
	}
	a.backend = node
	if !node.CertificateExpiry().IsZero() {
		registry.MustRegister(expiryGauge("peers", node.CertificateExpiry))
	}

	serverConfig.Report = infoSection("Raft", node.Report)
	serverConfig.UsedMemory = node.UsedMemory
	serverConfig.ClusterAdmin = clusterAdapter{node}
	serverConfig.Backups = clusterAdapter{node}
	return nil
}

func (a *app) openRedis(registry prometheus.Registerer, serverConfig *server.Config) error {
	cfg := a.cfg.redis
	cfg.Metrics = redisbackend.NewMetrics(registry)
	cfg.Expired = a.observers.Expired
	cfg.Applied = a.observers.history.Applied
	cfg.Missed = a.observers.history.Missed

	engine, err := redisbackend.Open(cfg)
	if err != nil {
		return fmt.Errorf("connect to Redis: %w%s", err, passwordHint(err))
	}
	a.backend = engine

	serverConfig.Report = infoSection("Redis", engine.Report)
	serverConfig.UsedMemory = engine.UsedMemory
	serverConfig.CheckRequest = redisbackend.CheckRequest
	return nil
}

// trouble implements httpapi.Config.Trouble.
func (a *app) trouble() httpapi.Trouble {
	trouble := httpapi.Trouble{OutOfMemory: a.backend.OutOfMemory()}
	if engine, ok := a.backend.(*redisbackend.Engine); ok {
		trouble.Restoring = engine.Restoring()
		trouble.LastLoss = wire.NewLoss(engine.LastLoss())
	}
	return trouble
}

// passwordHint names the flag to check if err is an authentication failure.
func passwordHint(err error) string {
	if !redisbackend.IsAuthFailure(err) {
		return ""
	}
	if errors.Is(err, redisbackend.ErrSentinel) {
		return " (check --redis-sentinel-password-file)"
	}
	return " (check --redis-password-file)"
}

// infoSection adapts a backend's Report method to server.Config.Report.
func infoSection[F ~struct{ Name, Value string }](name string, report func() []F) func() []server.Section {
	return func() []server.Section {
		section := server.Section{Name: name}
		for _, f := range report() {
			section.Fields = append(section.Fields, server.Field(f))
		}
		return []server.Section{section}
	}
}

// clusterAdapter implements server.ClusterAdmin and server.Backups.
type clusterAdapter struct{ *cluster.Node }

func (c clusterAdapter) List() []server.Member {
	var members []server.Member
	for _, m := range c.Members() {
		members = append(members, server.Member(m))
	}
	return members
}

func (c clusterAdapter) Backup(ctx context.Context) (server.Backup, error) { return c.Node.Backup(ctx) }
