package httpapi

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// connLimit limits the number of connections, so that HTTP clients cannot use up the file descriptors. At the
// limit it evicts the least recently used connection, so slow clients cannot lock out a probe or a release. Long
// polls are pinned, and can take half of the connections.
type connLimit struct {
	limit int

	mu       sync.Mutex
	lru      list.List // of trackedConn that are not pinned, oldest first
	elements map[net.Conn]*list.Element
	pinned   int
}

type trackedConn struct {
	net.Conn
	state http.ConnState
}

// track is an http.Server.ConnState hook.
func (l *connLimit) track(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.remove(c); state == http.StateNew || known && state != http.StateClosed {
		l.elements[c] = l.lru.PushBack(trackedConn{c, state})
	}
	if l.lru.Len()+l.pinned > l.limit {
		l.evict(l.lru.Front().Value.(trackedConn).Conn)
	}
}

// pin protects c from eviction until unpin. It returns false if too many connections are pinned.
func (l *connLimit) pin(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pinned >= l.limit/2 || !l.remove(c) {
		return false
	}
	l.pinned++
	return true
}

func (l *connLimit) unpin(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinned--
	l.elements[c] = l.lru.PushBack(trackedConn{c, http.StateActive})
}

// closePending closes all connections that have not sent a request.
func (l *connLimit) closePending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, e := range l.elements {
		if e.Value.(trackedConn).state == http.StateNew {
			l.evict(c)
		}
	}
}

func (l *connLimit) remove(c net.Conn) bool {
	e, ok := l.elements[c]
	if ok {
		l.lru.Remove(e)
		delete(l.elements, c)
	}
	return ok
}

func (l *connLimit) evict(c net.Conn) {
	l.remove(c)
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn() // TLS's close_notify could block
	}
	c.Close()
}
