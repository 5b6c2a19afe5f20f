package httpapi

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// connLimit limits the number of connections, so that HTTP clients cannot use up the file descriptors. At the
// limit it evicts the least recently used connection. Connections without a login go first, so an anonymous flood
// cannot interrupt users. They keep a quarter of the limit, so users cannot lock out a probe. Long polls are
// pinned, and can take half.
type connLimit struct {
	limit int

	mu                  sync.Mutex
	anonymous, loggedIn list.List // of trackedConn that are not pinned, oldest first
	elements            map[net.Conn]*list.Element
	pinned              int
}

type trackedConn struct {
	net.Conn
	state http.ConnState
	list  *list.List
}

// track is an http.Server.ConnState hook.
func (l *connLimit) track(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if state == http.StateNew {
		l.add(c, state, &l.anonymous)
	} else if from := l.remove(c); from != nil && state != http.StateClosed {
		l.add(c, state, from)
	}
	if len(l.elements)+l.pinned > l.limit {
		oldest := l.loggedIn.Front()
		if l.anonymous.Len() > l.limit/4 {
			oldest = l.anonymous.Front()
		}
		l.evict(oldest.Value.(trackedConn).Conn)
	}
}

func (l *connLimit) markLoggedIn(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.remove(c) != nil {
		l.add(c, http.StateActive, &l.loggedIn)
	}
}

// pin protects c from eviction until unpin. It returns false if too many connections are pinned.
func (l *connLimit) pin(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pinned >= l.limit/2 || l.remove(c) == nil {
		return false
	}
	l.pinned++
	return true
}

func (l *connLimit) unpin(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinned--
	l.add(c, http.StateActive, &l.loggedIn)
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

func (l *connLimit) add(c net.Conn, state http.ConnState, to *list.List) {
	l.elements[c] = to.PushBack(trackedConn{c, state, to})
}

// remove returns the list that c was in, or nil.
func (l *connLimit) remove(c net.Conn) (from *list.List) {
	if e, ok := l.elements[c]; ok {
		from = e.Value.(trackedConn).list
		from.Remove(e)
		delete(l.elements, c)
	}
	return from
}

func (l *connLimit) evict(c net.Conn) {
	l.remove(c)
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn() // TLS's close_notify could block
	}
	c.Close()
}
