package httpapi

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// userPollFactor is how many times the free long polls one user may have. See connLimit.pin.
const userPollFactor = 4

// connLimit limits the number of connections, so that HTTP clients cannot use up the file descriptors.
//
// At the limit, the greediest client pays: connLimit takes the user with the most connections, then that user's address
// with the most, and evicts its least recently used connection. All connections without a login count as one user. So a
// flood of them cannot push out those who have logged in, and users cannot lock out health probes.
//
// A connection with a long poll is pinned, which means that it is never evicted.
type connLimit struct {
	limit int

	mu sync.Mutex
	// Invariant: len(conns) <= limit, and pinned.total <= limit/2.
	// Invariant: each of conns is either counted in pinned, or counted in evictable and an element of byLastUse.
	conns     map[*conn]*trackedConn
	pinned    tally
	evictable tally
	byLastUse list.List // of *trackedConn, least recently used first
}

// trackedConn is what connLimit knows about a connection.
type trackedConn struct {
	conn    *conn
	client  client
	state   http.ConnState
	element *list.Element // in byLastUse; nil while the connection is pinned
}

// tally counts connections. Its maps have no entries with the value 0.
type tally struct {
	total    int
	byUser   map[string]int
	byClient map[client]int
}

func newTally() tally { return tally{byUser: map[string]int{}, byClient: map[client]int{}} }

func (t *tally) add(c client, n int) {
	t.total += n

	t.byUser[c.user] += n
	if t.byUser[c.user] == 0 {
		delete(t.byUser, c.user)
	}

	t.byClient[c] += n
	if t.byClient[c] == 0 {
		delete(t.byClient, c)
	}
}

func newConnLimit(limit int) *connLimit {
	return &connLimit{limit: limit, conns: map[*conn]*trackedConn{}, pinned: newTally(), evictable: newTally()}
}

// track is an http.Server.ConnState hook.
func (l *connLimit) track(accepted net.Conn, state http.ConnState) {
	c := accepted.(*conn)

	l.mu.Lock()
	defer l.mu.Unlock()

	if state == http.StateNew {
		tracked := &trackedConn{conn: c, client: client{address: c.IP()}, state: state}
		l.conns[c] = tracked
		l.addEvictable(tracked)
		if len(l.conns) > l.limit {
			l.evict(l.nextToEvict())
		}
		return
	}

	// The state changes only between requests, so the connection is not pinned.
	tracked := l.conns[c]
	if tracked == nil {
		return // already evicted
	}
	if state == http.StateClosed {
		l.forget(tracked)
		return
	}
	tracked.state = state
	l.byLastUse.MoveToBack(tracked.element)
}

// nextToEvict chooses a connection when the limit is exceeded. Of equally greedy clients, it chooses the least recently
// used connection.
func (l *connLimit) nextToEvict() *trackedConn {
	counts := &l.evictable

	mostOfUser := 0
	for _, n := range counts.byUser {
		mostOfUser = max(mostOfUser, n)
	}
	mostOfClient := 0
	for c, n := range counts.byClient {
		if counts.byUser[c.user] == mostOfUser {
			mostOfClient = max(mostOfClient, n)
		}
	}

	// The loop ends, because both maxima belong to a connection in the list.
	for element := l.byLastUse.Front(); ; element = element.Next() {
		tracked := element.Value.(*trackedConn)
		if counts.byUser[tracked.client.user] == mostOfUser && counts.byClient[tracked.client] == mostOfClient {
			return tracked
		}
	}
}

// markLoggedIn records that a request on c has been authenticated.
func (l *connLimit) markLoggedIn(c *conn, user string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	tracked := l.conns[c]
	if tracked == nil || tracked.client.user == user {
		return
	}
	l.removeEvictable(tracked)
	tracked.client.user = user
	l.addEvictable(tracked)
}

// pin protects c from eviction until unpin. It returns false if the client has its share of long polls, or if c has
// already been evicted.
//
// The share is a dynamic threshold, as for the buffers of a network switch: a client may have as many long polls as are
// still free. One client can therefore take half of them, and the next one half of the rest. A user's threshold is higher,
// because many honest clients can share a user. With all its addresses, it can take four fifths.
func (l *connLimit) pin(c *conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	tracked := l.conns[c]
	if tracked == nil {
		return false
	}
	free := l.limit/2 - l.pinned.total
	if l.pinned.byClient[tracked.client] >= free {
		return false
	}
	if l.pinned.byUser[tracked.client.user] >= userPollFactor*free {
		return false
	}

	l.removeEvictable(tracked)
	l.pinned.add(tracked.client, 1)
	return true
}

func (l *connLimit) unpin(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tracked := l.conns[c]
	l.pinned.add(tracked.client, -1)
	l.addEvictable(tracked)
}

// closePending closes all connections that have not sent a request.
func (l *connLimit) closePending() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, tracked := range l.conns {
		if tracked.state == http.StateNew {
			l.evict(tracked)
		}
	}
}

// addEvictable makes a connection evictable, as the most recently used one.
func (l *connLimit) addEvictable(tracked *trackedConn) {
	tracked.element = l.byLastUse.PushBack(tracked)
	l.evictable.add(tracked.client, 1)
}

func (l *connLimit) removeEvictable(tracked *trackedConn) {
	l.byLastUse.Remove(tracked.element)
	tracked.element = nil
	l.evictable.add(tracked.client, -1)
}

// forget stops tracking an evictable connection.
func (l *connLimit) forget(tracked *trackedConn) {
	l.removeEvictable(tracked)
	delete(l.conns, tracked.conn)
}

// evict closes an evictable connection.
func (l *connLimit) evict(tracked *trackedConn) {
	l.forget(tracked)
	tracked.conn.Abort()
}
