package proxy

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// maxHeaderBytes and maxHeaderFields limit what a waiting request holds besides its body.
	maxHeaderBytes  = 64 << 10
	maxHeaderFields = 200

	// callerIdleTimeout is longer than that of common load balancers. The side that sends requests should be the one
	// that closes an idle connection.
	callerIdleTimeout = 15 * time.Minute

	// abortTimeout is how long canceled requests get to send their responses and release their permits.
	abortTimeout = time.Second

	// drainPollInterval is how often a drain checks whether the last request has ended.
	drainPollInterval = 10 * time.Millisecond
)

// Serve forwards the requests that arrive at listener. It serves the probes and metrics at monitor, unless that is nil.
// When ctx ends, Serve drains the requests and returns nil. It closes both listeners.
func (p *Proxy) Serve(ctx context.Context, listener, monitor net.Listener) error {
	defer p.abortRequests(nil)

	server := p.newServer(http.HandlerFunc(p.serveHTTP))
	server.BaseContext = func(net.Listener) context.Context { return p.requestsAllowed }
	server.ConnContext = withCallerConn
	server.DisableGeneralOptionsHandler = true // it reads the body of "OPTIONS *" without a timeout
	monitorServer := p.newServer(p.monitorHandler())

	// Of every 8 file descriptors, 3 are for callers, 3 for their connections to the upstream, and 1 for the monitor. The
	// last one is left for semserver, DNS and certificates.
	eighth := int64(p.config.FileLimit / 8)

	var servers sync.WaitGroup
	failed := make(chan error, 2)
	servers.Go(func() { failed <- server.Serve(p.newListener(listener, 3*eighth)) })
	if monitor != nil {
		servers.Go(func() { failed <- monitorServer.Serve(p.newListener(monitor, eighth)) })
	}

	// Without a monitor, nobody asks whether the proxy is ready, and one check for the log is enough.
	checking, stopChecking := context.WithCancel(ctx)
	servers.Go(func() { p.checker.run(checking, monitor != nil) })

	var err error
	select {
	case <-ctx.Done():
	case cause := <-failed:
		err = fmt.Errorf("accept connections: %w", cause)
	}

	stopChecking()

	// The probes and metrics stay available until the end.
	p.drain(server)
	_ = monitorServer.Close() // the listener's error no longer matters
	servers.Wait()
	return err
}

func (p *Proxy) newListener(listener net.Listener, maxConns int64) net.Listener {
	return &callerListener{Listener: listener, timeout: p.config.CallerTimeout, warnings: p.warnings, maxConns: maxConns}
}

func (p *Proxy) newServer(handler http.Handler) *http.Server {
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: p.config.CallerTimeout,
		IdleTimeout:       callerIdleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          log.New(serverLog{p}, "", 0),
	}
}

// drain stops accepting requests, and lets the accepted ones finish within the drain timeout. It then cancels the rest.
func (p *Proxy) drain(server *http.Server) {
	timeout := p.config.DrainTimeout
	p.draining.Store(true)
	p.config.Logger.Info("draining", "requests", p.inFlight.Load(), "timeout", timeout)

	// A request that starts late would be cut off in the middle. A caller can retry a 503, but not half a stream. So waiting
	// requests get only the first half of the time.
	timer := time.AfterFunc(timeout/2, p.rejectWaiters)
	defer timer.Stop()

	if !p.shutDown(server, timeout) {
		p.config.Logger.Warn("canceling the requests that outlast --drain-timeout", "requests", p.inFlight.Load())
		p.abortRequests(errShutdown)
		p.shutDown(server, abortTimeout)
	}

	// Closing the connections ends the requests that are blocked on their callers.
	_ = server.Close() // the listener is already closed
	p.shutDown(server, abortTimeout)
	p.sender.pool.CloseIdleConnections()
	p.config.Logger.Info("stopped")
}

// shutDown stops accepting requests, and reports whether all requests have ended within the timeout.
func (p *Proxy) shutDown(server *http.Server, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	// Shutdown does not wait for upgraded connections, so count the handlers too.
	_ = server.Shutdown(ctx) // after a timeout, the count tells whether any request is left
	for p.inFlight.Load() > 0 {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(drainPollInterval):
		}
	}
	return true
}

// serverLog receives the messages of net/http, such as that no file descriptor is left.
type serverLog struct{ proxy *Proxy }

func (l serverLog) Write(line []byte) (int, error) {
	l.proxy.warnings.Log(slog.LevelError, "the HTTP server reports an error", "", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}
