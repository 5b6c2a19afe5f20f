package main

import (
	"context"
	"errors"
	"maps"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/cmd/internal/startup"
	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/httpapi"
	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/internal/version"
	"github.com/semserver/semserver/server"
)

const (
	readyPollInterval   = 10 * time.Millisecond
	shutdownTimeout     = 10 * time.Second // for the pending replies
	httpShutdownTimeout = time.Second
)

var errStarting = errors.New("the server is starting")

// app is a running server.
type app struct {
	cfg *config // as at the start

	// inEffect is cfg.fromFile, plus the changes that reloads have applied. Only run's goroutine uses it.
	inEffect map[string]string

	// A listener without an address is disabled.
	tcp   *listener
	tls   *listener
	unix  *listener
	http  *listener
	https *listener

	// open sets these fields in order. If open fails, shutdown stops the components that are not nil.
	buffers   *bufferlimit.Limiter // shared by the Redis port and the HTTP port
	observers *observers
	api       *httpapi.Server
	backend   backend
	server    *server.Server

	// started is true once clients can connect.
	//
	// Invariant: the HTTP handlers read backend only after started is true. They already run while open sets it.
	started atomic.Bool

	wg     sync.WaitGroup     // counts all goroutines of the app
	cancel context.CancelFunc // stops the watchers and the exporter
	failed chan error         // holds the first fatal error
}

func newApp(cfg *config) *app {
	return &app{
		cfg:      cfg,
		inEffect: maps.Clone(cfg.fromFile),
		failed:   make(chan error, 1),
		tcp:      &listener{flag: "--listen", network: "tcp", addr: cfg.listen},
		tls:      &listener{flag: "--tls-listen", network: "tcp", addr: cfg.tlsListen},
		unix:     &listener{flag: "--unix", network: "unix", addr: cfg.unix},
		http:     &listener{flag: "--http", network: "tcp", addr: cfg.http},
		https:    &listener{flag: "--https", network: "tcp", addr: cfg.https},
	}
}

// start returns once clients can connect, which may be before the backend is ready. The caller must call run.
func start(cfg *config) (*app, error) {
	cfg.capClients(startup.FileLimit())

	a := newApp(cfg)
	if err := a.open(); err != nil {
		return nil, errors.Join(err, a.shutdown())
	}

	a.logWarnings()
	return a, nil
}

// open takes the four steps that doc.go describes.
func (a *app) open() error {
	ctx, cancel := context.WithCancel(context.Background())
	a.cancel = cancel

	registry := httpapi.NewRegistry(version.Name())
	a.buffers = bufferlimit.New(int(min(*a.cfg.maxBufferBytes, math.MaxInt)), a.cfg.log, registry)
	a.observers = newObservers(a.cfg, registry, a.serves)
	a.wg.Go(func() { a.cfg.watchReadiness(ctx, a.ready) })
	if cert := a.cfg.cert; cert != nil {
		registry.MustRegister(expiryGauge("clients", func() time.Time { return cert.Current().Certificate.Leaf.NotAfter }))
		a.wg.Go(func() { cert.Watch(ctx) })
	}

	if err := a.claimAddresses(); err != nil {
		return err
	}
	a.serveHTTP(registry)

	serverConfig := a.cfg.server
	openBackend := a.openCluster
	if a.cfg.redisMode() {
		openBackend = a.openRedis
	}
	if err := openBackend(registry, &serverConfig); err != nil {
		return err
	}
	backend := a.backend
	var sampled metrics.Reader = backend
	if node, ok := backend.(*cluster.Node); ok {
		sampled = node.Local() // ordinary reads would keep an idle cluster writing to its log
	}
	sampling := a.observers.history.Sampling(sampled)
	a.wg.Go(func() { a.observers.exporter.ReadBackend(ctx, backend, sampling) })

	return a.serveClients(registry, serverConfig)
}

// clientListeners returns the listeners for the Redis protocol.
func (a *app) clientListeners() []*listener { return []*listener{a.tcp, a.tls, a.unix} }

// claimAddresses binds the HTTP addresses, and checks that those for clients are free.
func (a *app) claimAddresses() error {
	for _, l := range []*listener{a.http, a.https} {
		if err := l.bind(); err != nil {
			return err
		}
	}
	for _, l := range a.clientListeners() {
		if err := l.checkFree(); err != nil {
			return err
		}
	}
	return nil
}

// serveHTTP starts the HTTP server. It answers only probes and metrics until serveClients attaches the server.
func (a *app) serveHTTP(registry prometheus.Gatherer) {
	// If clients can connect only through the Unix socket, its file mode decides who has access. The HTTP API must
	// then require a password, or any local user could bypass that restriction.
	onlyUnixClients := a.tcp.addr == "" && a.tls.addr == ""
	a.api = httpapi.New(httpapi.Config{
		Ready:           a.ready,
		Trouble:         a.trouble,
		Metrics:         registry,
		Exporter:        a.observers.exporter,
		History:         a.observers.history,
		Buffers:         a.buffers,
		Logger:          a.cfg.log,
		RedisMode:       a.cfg.redisMode(),
		MaxLease:        a.cfg.server.MaxLease,
		GrafanaURL:      a.cfg.grafanaURL,
		MaxConns:        a.cfg.maxHTTPConns,
		AllowedHosts:    a.cfg.allowedHosts,
		RequireTLS:      a.cfg.cert != nil,
		RequirePassword: onlyUnixClients,
	})

	a.serve(a.http, a.api.Serve)
	a.serve(a.https, func(socket net.Listener) error { return a.api.ServeTLS(socket, a.cfg.tlsConfig) })
}

// serveClients starts the server for the Redis protocol, and lets the HTTP API use it.
func (a *app) serveClients(registry prometheus.Registerer, cfg server.Config) error {
	for _, l := range a.clientListeners() {
		if err := l.bind(); err != nil {
			return err
		}
	}

	cfg.Registerer = registry
	cfg.Buffers = a.buffers
	cfg.Ready = a.backend.Ready
	cfg.Observer = a.observers
	a.server = server.New(a.backend, cfg)
	a.wg.Go(a.server.WatchUsers)
	a.api.Attach(a.server.Sessions(), a.server, a.clientPort())
	a.started.Store(true)

	for _, l := range a.clientListeners() {
		if l == a.tlsListener() {
			a.serve(l, func(socket net.Listener) error { return a.server.ServeTLS(socket, a.cfg.tlsConfig) })
		} else {
			a.serve(l, a.server.Serve)
		}
	}
	return nil
}

// clientPort describes the first listener for clients that is enabled.
func (a *app) clientPort() httpapi.ClientPort {
	for _, l := range a.clientListeners() {
		if l.addr != "" {
			return httpapi.ClientPort{Address: l.String(), TLS: l == a.tlsListener()}
		}
	}
	return httpapi.ClientPort{}
}

// tlsListener returns the listener for TLS clients: --tls-listen, or --listen if there is a certificate but no
// separate address. Without TLS, it returns a disabled listener.
func (a *app) tlsListener() *listener {
	if a.cfg.cert != nil && a.tls.addr == "" {
		return a.tcp
	}
	return a.tls
}

// serve runs an accept loop in the background, unless l is disabled.
func (a *app) serve(l *listener, loop func(net.Listener) error) {
	socket := l.Listener
	if socket == nil {
		return
	}

	a.wg.Go(func() {
		if err := loop(socket); err != nil {
			a.fail(err)
		}
	})
}

// serves returns nil if requests can succeed, and otherwise the reason. Any goroutine may call it.
func (a *app) serves() error {
	if !a.started.Load() {
		return errStarting
	}
	return a.backend.Ready()
}

// ready returns nil if /readyz should pass, and otherwise the reason. Any goroutine may call it.
//
// In a rolling restart, operators stop the next node when /readyz passes, so /readyz requires this node to be in sync.
// SEM.PING does not require that, because the client libraries disconnect from a server whose SEM.PING fails.
func (a *app) ready() error {
	if err := a.serves(); err != nil {
		return err
	}
	if node, ok := a.backend.(*cluster.Node); ok {
		return node.InSync()
	}
	return nil
}

// fail makes run shut down and return err. It does not block.
func (a *app) fail(err error) {
	select {
	case a.failed <- err:
	default:
	}
}

// run waits until ctx ends or a component fails, and then shuts down. It reloads for each signal on hangups.
func (a *app) run(ctx context.Context, hangups <-chan os.Signal) error {
	poll := time.NewTicker(readyPollInterval)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			a.cfg.log.Info("stopping")
			return a.shutdown()
		case err := <-a.failed:
			return errors.Join(err, a.shutdown())
		case <-hangups:
			a.reload()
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
	log := c.log.With(
		"listen", a.tcp.String(),
		"tls", a.tlsListener().String(),
		"unix", a.unix.String(),
		"http", a.http.String(),
		"https", a.https.String(),
		"version", version.Name(),
	)

	if c.redisMode() {
		log.Info("ready", "redis", c.redis.Redis.Target.String(), "max_memory", c.redis.Limits.MaxMemory)
	} else {
		log.Info("ready", "peers", c.peerAddress(), "data_dir", c.cluster.DataDir, "node_id", c.cluster.Label,
			"max_memory", c.cluster.Limits.MaxMemory)
	}
}

// shutdown stops the components that open has started. The backend outlives the client connections, so that
// pending requests get their real replies.
func (a *app) shutdown() error {
	var errs []error

	// Fail the readiness probe first, so that load balancers stop sending new clients.
	if a.api != nil {
		a.api.Drain()
	}

	if a.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()

		// When the timeout expires, fail the requests that still wait for a leader or for Redis. Otherwise Shutdown
		// would keep waiting for them.
		stopHalt := context.AfterFunc(ctx, a.backend.Halt)
		defer stopHalt()

		if node, ok := a.backend.(*cluster.Node); ok {
			node.HandOver()
		}
		if err := a.server.Shutdown(ctx); err != nil {
			a.cfg.log.Warn("the graceful shutdown timed out; closed the remaining connections", "error", err)
		}
	}

	if a.backend != nil {
		errs = append(errs, wrap("close backend", a.backend.Close()))
	}

	if a.api != nil {
		ctx, cancel := context.WithTimeout(context.Background(), httpShutdownTimeout)
		defer cancel()
		errs = append(errs, a.api.Shutdown(ctx))
	}

	// After a failed start, some sockets are bound but not served.
	for _, l := range []*listener{a.tcp, a.tls, a.unix, a.http, a.https} {
		l.unbind()
	}

	a.cancel()
	a.wg.Wait()
	return errors.Join(errs...)
}
