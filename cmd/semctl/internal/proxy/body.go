package proxy

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

var errBodyAbandoned = errors.New("the request has ended before its body")

// bodyState says how far a callerBody has been read. It leaves bodyReading once, and then never changes.
type bodyState int

const (
	bodyReading   bodyState = iota
	bodyComplete            // Read has returned io.EOF
	bodyFailed              // the body was malformed or cut off, or the caller has stalled
	bodyAbandoned           // the request was canceled or answered first
)

// callerBody is the body of a request. Its reads fail if the caller stops sending.
//
// The Limiter reads it first. The transport reads any rest on a goroutine of its own, which can outlive the response.
type callerBody struct {
	source     io.ReadCloser
	controller *http.ResponseController // its methods fail only on a closed connection, and then the reads fail too
	timeout    time.Duration

	// Until beginForwarding, all reads share one timeout. No lease or wait limits a caller then, so one that sends a byte
	// now and then could keep its part of the buffer forever.
	forwarding bool
	timeUsed   time.Duration // by the reads so far; 0 while forwarding

	// requestDone is closed when the request ends. It is nil before beginForwarding, and if the upstream expects a body.
	requestDone <-chan struct{}

	// Invariant: once the state is bodyComplete, the connection has no read deadline. net/http goes on reading to notice a
	// hang-up. It would take a timeout for one, and cancel all later requests on the connection.
	mu    sync.Mutex
	state bodyState
}

// expectsBody reports whether servers read the body of such a request. With other methods, many ignore it.
func expectsBody(r *http.Request) bool {
	return r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch
}

// beginForwarding prepares the body of r for the transport.
func (b *callerBody) beginForwarding(r *http.Request) {
	b.forwarding = true
	b.timeUsed = 0
	if !expectsBody(r) {
		b.requestDone = r.Context().Done()
	}

	// An upstream can answer before it has read the whole body. By default, net/http would then discard the rest.
	_ = b.controller.EnableFullDuplex()
}

func (b *callerBody) Read(p []byte) (int, error) {
	n, err := b.read(p)

	// An error ends the request, and so releases its permit. But an upstream that ignores the body is already at work. A caller
	// could start any number of such requests, so this one goes on. It does not get the longer time of a hang-up, because
	// the transport cannot report a closed connection while this read blocks.
	if b.requestDone != nil && b.currentState() == bodyFailed {
		select {
		case <-b.requestDone:
		case <-time.After(b.timeout):
		}
	}
	return n, err
}

// read reads from the caller, and updates the state.
func (b *callerBody) read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state == bodyComplete {
		return 0, io.EOF
	}
	if b.state != bodyReading {
		return 0, errBodyAbandoned
	}

	began := time.Now()
	_ = b.controller.SetReadDeadline(began.Add(b.timeout - b.timeUsed))
	b.mu.Unlock()
	n, err := b.source.Read(p)
	b.mu.Lock()
	if !b.forwarding {
		b.timeUsed += time.Since(began)
	}

	switch {
	case b.state == bodyAbandoned:
		return 0, errBodyAbandoned
	case errors.Is(err, io.EOF):
		b.state = bodyComplete
	case err != nil:
		b.state = bodyFailed
	}
	_ = b.controller.SetReadDeadline(time.Time{})
	return n, err
}

// Close does nothing, because the proxy calls finish instead.
func (b *callerBody) Close() error { return nil }

func (b *callerBody) currentState() bodyState {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state
}

// abandon fails the current read and all further ones, unless the body is complete.
func (b *callerBody) abandon() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state == bodyReading {
		b.state = bodyAbandoned
		_ = b.controller.SetReadDeadline(time.Now())
	}
}

// finish gives up on the rest of the body. Otherwise net/http would wait for it, without a timeout, before it closes the
// connection.
func (b *callerBody) finish() {
	b.abandon()
	if b.currentState() == bodyComplete {
		return
	}
	_ = b.controller.SetReadDeadline(time.Now())
	_ = b.source.Close() // reports that deadline
}
