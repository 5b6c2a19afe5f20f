package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/client/semhttp"
)

const (
	// flushInterval is the longest delay of bytes in a response of known length. ReverseProxy flushes other responses
	// after every write. Doing that here too would cost a short response a second packet.
	flushInterval = 5 * time.Millisecond

	copyBufferBytes = 32 << 10
)

func (p *Proxy) newReverseProxy() *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite:        p.rewrite,
		Transport:      p.sender,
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

	// The proxy cannot see what passes after an upgrade. With h2c, one permit would carry any number of requests, and the
	// caller could set their fencing tokens. A server may ignore an upgrade, so callers that offer one still get their response.
	if !offersWebSocket(r) {
		r.Header.Del("Upgrade")
	}

	if body := exchangeOf(r).body; body != nil {
		body.beginForwarding(r)

		// A canceled request ends only when the transport's read of the body does. Until then, it would keep its other permits.
		stop := context.AfterFunc(r.Context(), body.abandon)
		defer stop()
	}
	p.upstream.ServeHTTP(w, r)
}

func offersWebSocket(r *http.Request) bool {
	return strings.EqualFold(r.Header.Get("Upgrade"), "websocket") && r.ContentLength == 0
}

// closeIfBodyIsUnread makes a response the last one on its connection, unless the body of r has been read to its end.
// Otherwise net/http could take the rest of that body for the next request.
func closeIfBodyIsUnread(response http.Header, r *http.Request) {
	body := exchangeOf(r).body
	if body != nil && body.currentState() != bodyComplete {
		response.Set("Connection", "close")
	}
}

// rewrite prepares the request for the upstream. It runs after ReverseProxy has removed the headers that the caller lists in
// Connection, so a caller cannot remove Sem-Token that way.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.RawQuery = r.In.URL.RawQuery // ReverseProxy drops parameters that it cannot parse, but we interpret none
	r.Out.URL.RawPath = escapeInvalid(r.In.URL.RawPath)
	r.SetURL(p.config.Upstream)

	// The proxy often stands behind a gateway, so keep the headers in which the gateway describes the original request. Add to
	// them only for a service that callers know by the proxy's name. A vendor could take them for those of its own load balancer.
	if p.config.KeepHost {
		r.Out.Host = r.In.Host
		r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
		r.SetXForwarded()
	} else {
		copyHeaders(r.Out.Header, r.In.Header, "X-Forwarded-For")
	}
	copyHeaders(r.Out.Header, r.In.Header, "Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto")

	// Some servers ignore a body where they expect none, and then parse it as further requests, which would have no permit.
	if r.In.ContentLength != 0 && !expectsBody(r.In) {
		r.Out.Close = true
	}

	p.config.Headers.removeForgeries(r.Out.Header)
	p.config.Headers.removeForgeries(r.Out.Trailer)
	setPermitHeaders(r.Out.Header, semhttp.Permits(r.In.Context()))

	p.meterRequest(r.In, r.Out)
}

// escapeInvalid escapes the bytes that a URL's path must not contain, but that callers send all the same. If there is one,
// net/url discards the path's original encoding, and so turns "%2F" into a slash.
func escapeInvalid(rawPath string) string {
	var escaped strings.Builder
	for _, c := range []byte(rawPath) {
		if c > '~' || strings.IndexByte("\"#<>\\^`{|}", c) >= 0 {
			fmt.Fprintf(&escaped, "%%%02X", c)
		} else {
			escaped.WriteByte(c)
		}
	}
	return escaped.String()
}

func (p *Proxy) modifyResponse(resp *http.Response) error {
	p.metrics.responses.WithLabelValues(strconv.Itoa(resp.StatusCode)).Inc()
	p.meterResponse(resp)
	ex := exchangeOf(resp.Request)
	if ex.hangUp != nil {
		ex.hangUp.beginResponse(ex.meter.usage != nil && !p.costsNothing(resp.Request))
	}

	if resp.StatusCode == http.StatusSwitchingProtocols {
		if conn, ok := resp.Body.(io.ReadWriteCloser); ok {
			// Hide CloseWrite, for the same reason as callerConn does.
			resp.Body = struct{ io.ReadWriteCloser }{conn}

			// If ReverseProxy refuses the switch, it leaves the connection open, and the upstream would work without a permit.
			context.AfterFunc(resp.Request.Context(), func() { _ = conn.Close() })
		}
		return nil
	}

	closeIfBodyIsUnread(resp.Header, resp.Request)
	resp.Body = &upstreamBody{ReadCloser: resp.Body, proxy: p, request: resp.Request, exchange: ex}
	hideUsage(resp)

	p.pauseIfAsked(resp)
	return p.rewriteRedirects(resp)
}

// handleUpstreamError answers a request that got no usable response from the upstream.
func (p *Proxy) handleUpstreamError(w http.ResponseWriter, r *http.Request, err error) {
	closeIfBodyIsUnread(w.Header(), r)

	// In these cases, the upstream is not at fault.
	if r.Context().Err() != nil {
		cause := errors.Join(context.Canceled, context.Cause(r.Context()))
		rejectionFor(cause).ServeHTTP(w, r)
		return
	}
	if body := exchangeOf(r).body; body != nil && body.currentState() == bodyFailed {
		semhttp.Rejection{Status: http.StatusBadRequest, Code: "ERR", Message: "cannot read the body"}.ServeHTTP(w, r)
		return
	}

	message := "no response from the upstream"
	if errors.Is(err, errRedirectOutside) {
		message = "cannot pass on a redirect of the upstream"
	}
	p.reportUpstreamError(message, err)
	semhttp.Rejection{Status: http.StatusBadGateway, Code: "UPSTREAM", Message: message}.ServeHTTP(w, r)
}

func (p *Proxy) reportUpstreamError(message string, err error) {
	p.metrics.upstreamErrors.Inc()
	p.warnings.Warn(message, "error", err)
}

// upstreamBody reports a response that the upstream breaks off, and shows its bytes to the scanner for the usage.
type upstreamBody struct {
	io.ReadCloser
	proxy    *Proxy
	request  *http.Request
	exchange *exchange
}

func (b *upstreamBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	m := &b.exchange.meter
	m.complete = m.complete || errors.Is(err, io.EOF)
	if m.usage != nil {
		_, _ = m.usage.Write(p[:n]) // cannot fail
		if _, final := m.usage.Tokens(); final || err != nil {
			b.exchange.hangUp.awaitsUsage.Store(false)
		}
	}

	failed := err != nil && !errors.Is(err, io.EOF)
	if failed && b.request.Context().Err() == nil {
		b.proxy.reportUpstreamError("the upstream broke off a response", err)
	}
	return n, err
}

// Close reads on if the caller has left before the usage. The hangUpWatch limits the time for that.
func (b *upstreamBody) Close() error {
	if hangUp := b.exchange.hangUp; hangUp != nil && hangUp.caller.Err() != nil {
		buffer := make([]byte, copyBufferBytes)
		for hangUp.awaitsUsage.Load() {
			_, _ = b.Read(buffer) // an error ends the loop
		}
	}
	return b.ReadCloser.Close()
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
