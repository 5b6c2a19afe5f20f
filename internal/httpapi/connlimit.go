package httpapi

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// connLimit limits the number of connections, so that HTTP clients cannot use up the file descriptors. At the limit
// it evicts the least recently used connection, by these rules:
//
//   - While anonymous connections take more than a quarter of the limit, one of them is evicted. So a flood of
//     them cannot push out all users who have logged in.
//   - Otherwise a connection with a login is evicted. So users cannot lock out health probes, which have no login.
//   - A connection with a long poll is pinned, which means that it is never evicted. At most half of the limit can
//     be pinned.
type connLimit struct {
	limit int

	mu sync.Mutex
	// evictable has the open connections that are not pinned.
	// Invariant: each of them is in exactly one of the two lists.
	evictable map[net.Conn]*trackedConn
	anonymous list.List // of net.Conn, least recently used first
	loggedIn  list.List // of net.Conn, least recently used first
	// pinned counts the long polls.
	// Invariant: pinned <= limit/2, and pinned + len(evictable) <= limit.
	pinned int
}

// trackedConn is what connLimit knows about a connection.
type trackedConn struct {
	state   http.ConnState
	list    *list.List    // anonymous or loggedIn
	element *list.Element // in list
}

func newConnLimit(limit int) *connLimit {
	return &connLimit{limit: limit, evictable: map[net.Conn]*trackedConn{}}
}

// track is an http.Server.ConnState hook.
func (l *connLimit) track(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if state == http.StateNew {
		l.add(c, state, &l.anonymous)
		if l.pinned+len(l.evictable) > l.limit {
			l.evict(l.nextToEvict())
		}
		return
	}

	tracked := l.evictable[c]
	if tracked == nil {
		return // already evicted
	}
	if state == http.StateClosed {
		l.remove(c)
		return
	}
	tracked.state = state
	tracked.list.MoveToBack(tracked.element)
}

// nextToEvict chooses a connection when the limit is exceeded.
func (l *connLimit) nextToEvict() net.Conn {
	if l.anonymous.Len() > l.limit/4 {
		return l.anonymous.Front().Value.(net.Conn)
	}
	// Anonymous and pinned connections are at most three quarters of the limit, so this list is not empty.
	return l.loggedIn.Front().Value.(net.Conn)
}

// markLoggedIn records that a request on c has been authenticated.
func (l *connLimit) markLoggedIn(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.evictable[c] == nil {
		return // already evicted
	}
	l.remove(c)
	l.add(c, http.StateActive, &l.loggedIn)
}

// pin protects c from eviction until unpin. It returns false if too many connections are pinned, or if c has
// already been evicted.
func (l *connLimit) pin(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pinned >= l.limit/2 || l.evictable[c] == nil {
		return false
	}
	l.remove(c)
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
	for c, tracked := range l.evictable {
		if tracked.state == http.StateNew {
			l.evict(c)
		}
	}
}

// add makes c evictable, as the most recently used connection of a list.
func (l *connLimit) add(c net.Conn, state http.ConnState, to *list.List) {
	l.evictable[c] = &trackedConn{state: state, list: to, element: to.PushBack(c)}
}

// remove forgets an evictable connection.
func (l *connLimit) remove(c net.Conn) {
	tracked := l.evictable[c]
	tracked.list.Remove(tracked.element)
	delete(l.evictable, c)
}

// evict closes an evictable connection.
func (l *connLimit) evict(c net.Conn) {
	l.remove(c)
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn() // closing a TLS connection sends an alert, which could block while l.mu is held
	}
	c.Close()
}
