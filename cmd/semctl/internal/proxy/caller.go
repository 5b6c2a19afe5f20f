package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// callerListener accepts callerConns.
type callerListener struct {
	net.Listener
	timeout time.Duration
}

func (l callerListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return callerConn{Conn: conn, timeout: l.timeout}, nil
}

// callerConn is a connection whose writes fail if the caller stops reading. The timeout is for each write and not for the
// response, because a stream can run for hours.
//
// It has no CloseWrite on purpose. With that method, ReverseProxy keeps an upgraded connection until both sides have closed
// it. One side could then keep the permit after the other has left.
type callerConn struct {
	net.Conn
	timeout time.Duration
}

func (c callerConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// callerBody is the body of a request that is being forwarded. Its reads fail if the caller stops sending. The transport
// reads it on a goroutine of its own.
type callerBody struct {
	io.ReadCloser
	controller *http.ResponseController
	timeout    time.Duration

	complete atomic.Bool // Read has returned io.EOF
	failed   atomic.Bool // Read has returned another error
}

// callerBodyKey is the context key of a request's *callerBody. A request without a body has none.
type callerBodyKey struct{}

// withCallerBody returns a copy of r that has a callerBody, or r if it has no body.
func withCallerBody(w http.ResponseWriter, r *http.Request, timeout time.Duration) *http.Request {
	if r.ContentLength == 0 {
		return r
	}

	// An upstream can answer before it has read the whole body. By default, net/http would then discard the rest.
	controller := http.NewResponseController(w)
	_ = controller.EnableFullDuplex() // the server of net/http supports it

	body := &callerBody{ReadCloser: r.Body, controller: controller, timeout: timeout}
	r = r.WithContext(context.WithValue(r.Context(), callerBodyKey{}, body))
	r.Body = body
	return r
}

func (b *callerBody) Read(p []byte) (int, error) {
	if b.complete.Load() {
		return 0, io.EOF
	}

	// Remove the deadline afterwards. After the body, net/http goes on reading to notice a hang-up, and would take the
	// timeout for one. Setting a deadline fails only on a closed connection, and then the read fails too.
	_ = b.controller.SetReadDeadline(time.Now().Add(b.timeout))
	n, err := b.ReadCloser.Read(p)
	_ = b.controller.SetReadDeadline(time.Time{})

	if errors.Is(err, io.EOF) {
		b.complete.Store(true)
	} else if err != nil {
		b.failed.Store(true)
	}
	return n, err
}

// closeIfBodyIsUnread makes a response the last one on its connection, unless the body of r has been read to its end. The
// transport may still be reading that body when the response is over, and net/http could not tell where the next request
// begins.
func closeIfBodyIsUnread(response http.Header, r *http.Request) {
	body, ok := r.Context().Value(callerBodyKey{}).(*callerBody)
	if ok && !body.complete.Load() {
		response.Set("Connection", "close")
	}
}

// callerBodyFailed reports whether the body of r was malformed or cut off.
func callerBodyFailed(r *http.Request) bool {
	body, ok := r.Context().Value(callerBodyKey{}).(*callerBody)
	return ok && body.failed.Load()
}
