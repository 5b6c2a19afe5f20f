package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// upstreamIdleTimeout is below the 5 s after which uvicorn and Node.js close an idle connection. A request that meets
	// such a close fails, and the proxy cannot know whether a retry is safe.
	upstreamIdleTimeout = 4 * time.Second

	// maxIdleUpstreamConns is high, because the permits limit the connections. With the default of 2, most requests
	// would need a new one.
	maxIdleUpstreamConns = 1024

	// upstreamPingInterval is the silence after which an HTTP/2 connection is checked. All requests share that connection.
	// If its peer vanished, they would hang with their permits until TCP gives up, which takes about 15 minutes.
	upstreamPingInterval = 30 * time.Second

	// maxRefusals ends a request that the upstream refuses every time. The first repeat is immediate, and each further one
	// waits refusalDelay longer.
	maxRefusals  = 20
	refusalDelay = 10 * time.Millisecond
)

// errRepeatable is the error of a request that net/http was about to send again. With HTTP/2, it does so only after a refusal.
// With HTTP/1, the upstream may have worked on the request.
var errRepeatable = errors.New("the upstream has dropped the request")

// sender is the http.RoundTripper for the upstream. It lets the upstream work on a request at most twice.
//
// An http.Transport alone repeats too much and too little. It sends a GET again on every idle connection, all under one
// permit. But it fails a POST that an HTTP/2 server has refused unseen, as nginx does after every 1,000 requests.
type sender struct {
	config   *Config
	warnings *loglimit.Limiter
	pool     *http.Transport
	copies   *copyAccount
	models   *modelRecord
}

func newSender(config *Config, warnings *loglimit.Limiter) *sender {
	return &sender{
		config:   config,
		warnings: warnings,
		pool:     newTransport(config),
		copies:   &copyAccount{free: config.MaxBufferBytes / 4},
		models:   newModelRecord(),
	}
}

// upstreamConn is a connection that hides failed writes from HTTP/2. Its reads report the failure instead.
//
// nginx closes a connection right after its GOAWAY and its last response. A write can notice that before those frames have been
// read. The transport would then fail all requests on the connection, both the refused and the answered ones.
type upstreamConn struct {
	net.Conn
	isHTTP2 atomic.Bool
}

func (c *upstreamConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	peerHasClosed := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if peerHasClosed && c.isHTTP2.Load() {
		return len(p), nil
	}
	return n, err
}

func newTransport(config *Config) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: config.UpstreamCA, MinVersion: tls.VersionTLS12}
	transport.DisableCompression = true // an upstream that compresses a stream often buffers it
	transport.IdleConnTimeout = upstreamIdleTimeout
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: upstreamPingInterval}
	transport.MaxIdleConns = maxIdleUpstreamConns
	transport.MaxIdleConnsPerHost = maxIdleUpstreamConns

	// The transport calls Proxy whenever it looks for a connection, except for an open one with HTTP/2. No other hook can
	// return an error.
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if attemptOf(r).written.Load() {
			return nil, errRepeatable
		}
		if !honorsProxyVariables(config) {
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}

	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &upstreamConn{Conn: conn}, nil
	}
	return transport
}

// honorsProxyVariables is false if HTTP_PROXY would connect to the server that the caller names in Host.
func honorsProxyVariables(config *Config) bool {
	return !config.KeepHost || config.Upstream.Scheme != "http"
}

func (s *sender) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		resp, err := s.send(r, nil, s.pool.RoundTrip)
		if errors.Is(err, errRepeatable) || isResetRead(r, err) {
			return s.sendAgain(r, nil)
		}
		return resp, err
	}

	body := &bodyCopy{source: r.Body, account: s.copies}
	defer body.drop()
	if edit := exchangeOf(r).meter.edit; edit != nil {
		return s.sendEdited(r, body, edit)
	}
	return s.send(r, body, s.pool.RoundTrip)
}

// isResetRead reports whether an HTTP/2 upstream has reset a GET or HEAD with PROTOCOL_ERROR. That often means that only the
// connection is broken, and a read does no harm if it runs twice.
func isResetRead(r *http.Request, err error) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	reset, isReset := errors.AsType[streamError](err)
	return isRead && isReset && reset.Code == http2ProtocolError
}

// streamError has the fields of the unexported error for a reset stream, which converts itself to any such struct.
type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

const http2ProtocolError = 1 // RFC 9113, section 7

func (e streamError) Error() string { return fmt.Sprintf("HTTP/2 error %d", e.Code) }

// send sends a request once, not counting the times that the upstream refuses it unseen. body is nil if r has none.
func (s *sender) send(r *http.Request, body *bodyCopy, roundTrip func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	meter := &exchangeOf(r).meter
	connectedBefore := meter.connected.Load()

	for refusals := 0; ; refusals++ {
		a := &attempt{meter: meter, body: body}
		out := a.begin(r)
		resp, err := roundTrip(out)
		if err == nil {
			return resp, nil
		}
		if errors.Is(context.Cause(out.Context()), errRepeatable) {
			err = errRepeatable
		}
		if isTurnedAway(err) {
			meter.connected.Store(connectedBefore)
		}
		if !a.wasRefused(err) {
			return nil, err
		}

		meter.connected.Store(connectedBefore)
		if refusals == maxRefusals {
			return nil, fmt.Errorf("the upstream has refused the request %d times", refusals+1)
		}
		if body != nil && !body.isIntact() {
			return nil, errors.New("the upstream has refused a request, and the proxy has no copy of its body")
		}

		wakeup.Sleep(r.Context(), time.Duration(refusals)*refusalDelay, nil)
		if err := checkCaller(r); err != nil {
			return nil, err
		}
	}
}

// sendAgain sends a request that the upstream has already seen, on a connection of its own.
func (s *sender) sendAgain(r *http.Request, body *bodyCopy) (*http.Response, error) {
	if err := checkCaller(r); err != nil {
		return nil, err
	}
	transport := newTransport(s.config)
	transport.DisableKeepAlives = true // its connection ends with the response
	return s.send(r, body, transport.RoundTrip)
}

// checkCaller returns an error if a request is canceled, or its caller has left. A request outlives its caller only to cover
// work that has begun, so a repeat must not start more.
func checkCaller(r *http.Request) error {
	hangUp := exchangeOf(r).hangUp
	if hangUp != nil { // an exempt request ends with its caller anyway
		hangUp.cancelIfCallerLeft()
	}
	return context.Cause(r.Context())
}

// attempt follows one call of a transport, and keeps the transport from writing the request twice.
type attempt struct {
	meter  *meter
	body   *bodyCopy               // nil if the request has none
	cancel context.CancelCauseFunc // nil without TLS, and so without HTTP/2

	// The transport sets these on its own goroutines.
	connected atomic.Bool
	isHTTP2   atomic.Bool
	written   atomic.Bool // the head of the request may have left
}

// attemptKey is the context key of a request's *attempt.
type attemptKey struct{}

func attemptOf(r *http.Request) *attempt { return r.Context().Value(attemptKey{}).(*attempt) }

// begin returns the request to pass to the transport in place of r.
func (a *attempt) begin(r *http.Request) *http.Request {
	ctx := context.WithValue(r.Context(), attemptKey{}, a)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: a.gotConn, WroteHeaders: func() { a.written.Store(true) }})
	if r.URL.Scheme == "https" {
		ctx, a.cancel = context.WithCancelCause(ctx) // the end of r cancels it too
	}

	out := r.WithContext(ctx)
	if a.body != nil {
		out.Body = a.body.open()
		out.GetBody = func() (io.ReadCloser, error) { return nil, errRepeatable } // the transport calls it to repeat
	}
	return out
}

func (a *attempt) gotConn(info httptrace.GotConnInfo) {
	// This is a repeat on an open HTTP/2 connection. There, the transport checks the context before it writes.
	if a.written.Load() && a.cancel != nil {
		a.cancel(errRepeatable)
		return
	}

	a.connected.Store(true)
	a.meter.connected.Store(true)

	conn, isTLS := info.Conn.(*tls.Conn)
	if !isTLS || conn.ConnectionState().NegotiatedProtocol != "h2" {
		return
	}
	a.isHTTP2.Store(true)
	if socket, ok := conn.NetConn().(*upstreamConn); ok {
		socket.isHTTP2.Store(true)
	}
	if a.body != nil {
		a.body.keepForRefusal() // only HTTP/2 can refuse a request that was written
	}
}

// wasRefused reports whether an attempt has failed on a connection, and the upstream is certain to have ignored it.
func (a *attempt) wasRefused(err error) bool {
	if !a.written.Load() {
		return a.connected.Load()
	}
	return a.isHTTP2.Load() && errors.Is(err, errRepeatable) // see RFC 9113, section 8.7
}

// isTurnedAway reports whether an HTTP/2 upstream has answered a new connection with a GOAWAY that has an error, such as
// ENHANCE_YOUR_CALM. It has not seen the request, but a repeat would not help. net/http has no type for this error.
func isTurnedAway(err error) bool {
	return strings.Contains(err.Error(), "received GOAWAY from server")
}
