package httpapi

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// connLimit limits the number of connections, so that HTTP clients cannot use up the file descriptors. At the
// limit it closes the oldest connection that has not sent a request, so idle clients cannot lock out a probe.
type connLimit struct {
	limit int

	mu      sync.Mutex
	open    map[net.Conn]struct{}
	pending []net.Conn // without a complete request, oldest first
}

// track is an http.Server.ConnState hook for a server without keep-alive.
func (l *connLimit) track(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(p net.Conn) bool { return p == c })
	switch state {
	case http.StateNew:
		l.open[c], l.pending = struct{}{}, append(l.pending, c)
		if len(l.open) > l.limit {
			l.closeOldest() // c itself, if all others are being served
		}
	case http.StateClosed, http.StateHijacked:
		delete(l.open, c)
	}
}

// closePending closes all connections that have not sent a request.
func (l *connLimit) closePending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.pending) > 0 {
		l.closeOldest()
	}
}

func (l *connLimit) closeOldest() {
	l.pending[0].Close()
	delete(l.open, l.pending[0])
	l.pending = l.pending[1:]
}
