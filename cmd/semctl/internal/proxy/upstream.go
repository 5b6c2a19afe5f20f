package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strconv"
	"sync"
	"time"

	"github.com/semserver/semserver/client/semhttp"
)

const (
	// flushInterval is the longest delay of bytes in a response of known length. ReverseProxy flushes other responses
	// after every write. Doing that here too would cost a short response a second packet.
	flushInterval = 5 * time.Millisecond

	// upstreamIdleTimeout is below the 5 s after which uvicorn and Node.js close an idle connection. A request that meets
	// such a close fails, and the proxy cannot know whether a retry is safe.
	upstreamIdleTimeout = 4 * time.Second

	// maxIdleUpstreamConns is high, because the permits limit the connections. With the default of 2, most requests
	// would need a new one.
	maxIdleUpstreamConns = 1024

	copyBufferBytes = 32 << 10
)

func (p *Proxy) newReverseProxy() *httputil.ReverseProxy {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: p.config.UpstreamCA, MinVersion: tls.VersionTLS12}
	transport.DisableCompression = true // an upstream that compresses a stream often buffers it
	transport.IdleConnTimeout = upstreamIdleTimeout
	transport.MaxIdleConns = maxIdleUpstreamConns
	transport.MaxIdleConnsPerHost = maxIdleUpstreamConns

	return &httputil.ReverseProxy{
		Rewrite:        p.rewrite,
		Transport:      transport,
		FlushInterval:  flushInterval,
		BufferPool:     &bufferPool{},
		ModifyResponse: p.modifyResponse,
		ErrorHandler:   p.handleUpstreamError,
		ErrorLog:       slog.NewLogLogger(slog.DiscardHandler, slog.LevelWarn), // upstreamBody logs the same, with a limit
	}
}

// forward sends a request to the upstream, and its response to the caller.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) {
	w.Header()["Content-Type"] = nil // if the upstream sends none, net/http must not guess one
	p.upstream.ServeHTTP(w, withCallerBody(w, r, p.config.CallerTimeout))
}

// rewrite runs after ReverseProxy has removed the headers that the caller lists in Connection. So the caller cannot have
// ours removed.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.RawQuery = r.In.URL.RawQuery // ReverseProxy drops parameters that it cannot parse, but we interpret none
	r.SetURL(p.config.Upstream)

	// The proxy often stands behind a gateway, so keep what that has said about the original request.
	r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	r.SetXForwarded()
	for _, name := range []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := r.In.Header[name]; ok {
			r.Out.Header[name] = values
		}
	}

	removePermitHeaders(r.Out.Header)
	removePermitHeaders(r.Out.Trailer)
	setPermitHeaders(r.Out.Header, semhttp.Permits(r.In.Context()))
}

func (p *Proxy) modifyResponse(resp *http.Response) error {
	p.metrics.responses.WithLabelValues(strconv.Itoa(resp.StatusCode)).Inc()

	if resp.StatusCode == http.StatusSwitchingProtocols {
		// Hide CloseWrite; see callerConn.
		if conn, ok := resp.Body.(io.ReadWriteCloser); ok {
			resp.Body = struct{ io.ReadWriteCloser }{conn}
		}
		return nil
	}

	closeIfBodyIsUnread(resp.Header, resp.Request)
	resp.Body = &upstreamBody{ReadCloser: resp.Body, proxy: p, request: resp.Request}

	pause, err := p.limiter.ObserveResponse(resp)
	if err != nil {
		p.warnings.Warn("cannot pause after a 429 from the upstream", "error", err)
	}
	if pause > 0 {
		p.metrics.pauses.Inc()
		p.warnings.Log(slog.LevelInfo, "paused after a 429 from the upstream", "", "duration", pause)
	}
	return nil
}

// handleUpstreamError answers a request that got no response from the upstream.
func (p *Proxy) handleUpstreamError(w http.ResponseWriter, r *http.Request, err error) {
	closeIfBodyIsUnread(w.Header(), r)

	// In these cases, the upstream is not at fault.
	if r.Context().Err() != nil {
		cause := errors.Join(context.Canceled, context.Cause(r.Context()))
		rejectionFor(cause).ServeHTTP(w, r)
		return
	}
	if callerBodyFailed(r) {
		semhttp.Rejection{Status: http.StatusBadRequest, Code: "ERR", Message: "cannot read the body"}.ServeHTTP(w, r)
		return
	}

	p.reportUpstreamError("no response from the upstream", err)
	semhttp.Rejection{Status: http.StatusBadGateway, Code: "UPSTREAM", Message: "no response from the upstream"}.ServeHTTP(w, r)
}

func (p *Proxy) reportUpstreamError(message string, err error) {
	p.metrics.upstreamErrors.Inc()
	p.warnings.Warn(message, "error", err)
}

// upstreamBody reports a response that the upstream breaks off.
type upstreamBody struct {
	io.ReadCloser
	proxy   *Proxy
	request *http.Request
}

func (b *upstreamBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	failed := err != nil && !errors.Is(err, io.EOF)
	if failed && b.request.Context().Err() == nil {
		b.proxy.reportUpstreamError("the upstream broke off a response", err)
	}
	return n, err
}

// bufferPool implements httputil.BufferPool. Without it, each response allocates a buffer.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if buffer, ok := b.pool.Get().(*[copyBufferBytes]byte); ok {
		return buffer[:]
	}
	return make([]byte, copyBufferBytes)
}

func (b *bufferPool) Put(buffer []byte) { b.pool.Put((*[copyBufferBytes]byte)(buffer)) }
