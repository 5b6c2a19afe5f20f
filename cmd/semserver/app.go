package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/internal/httpapi"
	"github.com/semserver/semserver/internal/monitor"
	"github.com/semserver/semserver/internal/version"
	"github.com/semserver/semserver/server"
)

const (
	readyPollInterval   = 10 * time.Millisecond
	httpShutdownTimeout = time.Second
)

var errStarting = errors.New("the server is starting")

// app is a running server.
type app struct {
	cfg                         *config
	tcp, tls, unix, http, https *listener

	api     *httpapi.Server
	backend backend
	monitor *monitor.Monitor
	server  *server.Server
	started atomic.Bool // backend is set and clients can connect

	wg     sync.WaitGroup
	cancel context.CancelFunc // stops the certificate watcher and the monitor
	failed chan error         // the first fatal error
}

func newApp(cfg *config) *app {
	return &app{
		cfg: cfg, failed: make(chan error, 1),
		tcp:   &listener{flag: "--listen", network: "tcp", addr: cfg.listen},
		tls:   &listener{flag: "--tls-listen", network: "tcp", addr: cfg.tlsListen},
		unix:  &listener{flag: "--unix", network: "unix", addr: cfg.unix},
		http:  &listener{flag: "--http", network: "tcp", addr: cfg.http},
		https: &listener{flag: "--https", network: "tcp", addr: cfg.https},
	}
}

// start returns once clients can connect, which may be before the backend is ready. The caller must call run.
func start(cfg *config) (*app, error) {
	cfg.capClients(fileLimit())
	a := newApp(cfg)
	if err := a.open(); err != nil {
		return nil, errors.Join(err, a.shutdown())
	}
	a.logWarnings()
	return a, nil
}

func (a *app) open() (err error) {
	ctx, cancel := context.WithCancel(context.Background())
	registry := httpapi.NewRegistry(version.Name())
	a.cancel = cancel
	a.monitor = monitor.New(a.cfg.monitor, registry, a.ready, a.cfg.log)
	a.wg.Go(func() { a.monitor.WriteEvents(ctx) })
	a.api = httpapi.New(httpapi.Config{
		Ready: a.ready, Metrics: a.monitor, Logger: a.cfg.log, RedisMode: a.cfg.redisMode(),
		MaxConns: a.cfg.maxHTTPConns, Protected: a.cfg.server.Protected, RequireTLS: a.cfg.cert != nil,
		RequirePassword: a.tcp.addr == "" && a.tls.addr == "",
	})
	if err := cmp.Or(a.http.bind(), a.https.bind(), a.tcp.checkFree(), a.tls.checkFree(), a.unix.checkFree()); err != nil {
		return err
	}
	a.serve(a.http, a.api.Serve)
	a.serve(a.https, func(l net.Listener) error { return a.api.ServeTLS(l, a.cfg.tlsConfig) })
	if cert := a.cfg.cert; cert != nil {
		registry.MustRegister(expiryGauge(cert))
		a.wg.Go(func() { cert.Watch(ctx) })
	}

	cfg, openBackend := a.cfg.server, a.openCluster
	if a.cfg.redisMode() {
		openBackend = a.openRedis
	}
	if a.backend, err = openBackend(registry, &cfg); err != nil {
		return err
	}
	if err := cmp.Or(a.tcp.bind(), a.tls.bind(), a.unix.bind()); err != nil {
		return err
	}
	a.wg.Go(func() { a.monitor.ServeScrapes(ctx, a.backend) })
	cfg.Metrics, cfg.Ready, cfg.Observer = server.NewMetrics(registry), a.backend.Ready, a.monitor
	a.server = server.New(a.backend, cfg)
	a.api.Attach(a.server)
	a.started.Store(true)
	a.wg.Go(a.server.WatchUsers)
	for _, l := range []*listener{a.tcp, a.tls, a.unix} {
		if l == a.tlsListener() {
			a.serve(l, func(l net.Listener) error { return a.server.ServeTLS(l, a.cfg.tlsConfig) })
		} else {
			a.serve(l, a.server.Serve)
		}
	}
	return nil
}

// tlsListener returns the listener for TLS clients. Without TLS, that listener is disabled.
func (a *app) tlsListener() *listener {
	if a.cfg.cert != nil && a.tls.addr == "" {
		return a.tcp
	}
	return a.tls
}

// serve runs an accept loop in the background, unless l is disabled.
func (a *app) serve(l *listener, loop func(net.Listener) error) {
	if socket := l.Listener; socket != nil {
		a.wg.Go(func() {
			if err := loop(socket); err != nil {
				a.fail(err)
			}
		})
	}
}

func (a *app) ready() error {
	if !a.started.Load() {
		return errStarting
	}
	return a.backend.Ready()
}

// fail makes run shut down and return err. It does not block.
func (a *app) fail(err error) {
	select {
	case a.failed <- err:
	default:
	}
}

// run waits until ctx ends or a component fails, and then shuts down.
func (a *app) run(ctx context.Context) error {
	poll := time.NewTicker(readyPollInterval)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			a.cfg.log.Info("stopping")
			return a.shutdown()
		case err := <-a.failed:
			return errors.Join(err, a.shutdown())
		case <-poll.C:
			if a.ready() == nil {
				poll.Stop()
				a.logReady()
			}
		}
	}
}

func (a *app) logReady() {
	c := a.cfg
	log := c.log.With("listen", a.tcp.String(), "tls", a.tlsListener().String(), "unix", a.unix.String(),
		"http", a.http.String(), "https", a.https.String(), "version", version.Name())
	if c.redisMode() {
		log.Info("ready", "redis", c.redis.Redis.Target.String())
	} else {
		log.Info("ready", "peers", c.peerAddress(), "data_dir", c.cluster.DataDir, "node_id", c.cluster.Label)
	}
}

// shutdown stops the components that open has started. The backend outlives the client connections, so that
// pending requests get their real replies.
func (a *app) shutdown() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), a.cfg.shutdownTimeout)
	defer cancel()
	a.api.Drain()
	if a.server != nil {
		defer context.AfterFunc(ctx, a.backend.Halt)()
		if node, ok := a.backend.(*cluster.Node); ok {
			node.HandOver()
		}
		if err := a.server.Shutdown(ctx); err != nil {
			a.cfg.log.Warn("--shutdown-timeout expired; closed the remaining connections", "error", err)
		}
	}
	if a.backend != nil {
		err = wrap("close backend", a.backend.Close())
	}
	httpCtx, cancelHTTP := context.WithTimeout(context.Background(), httpShutdownTimeout)
	defer cancelHTTP()
	err = errors.Join(err, a.api.Shutdown(httpCtx))
	for _, l := range []*listener{a.tcp, a.tls, a.unix, a.http, a.https} {
		l.unbind()
	}
	a.cancel()
	a.wg.Wait()
	return err
}
