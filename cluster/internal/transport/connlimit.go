package transport

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// knownAllowance is how many handshakes are not counted for a source from which a peer has authenticated before. It
// makes an eviction hit strangers before it hits members.
const knownAllowance = 16

var errFull = errors.New("too many connections between peers")

// conn is a connection that a connTable tracks.
type conn struct {
	net.Conn // the socket, or TLS on top of it
	socket   net.Conn
	source   netip.Addr // the peer's IPv4 address or IPv6 network
	table    *connTable

	closed    chan struct{} // closed by Close
	closeOnce sync.Once
}

// Close closes the socket without waiting for the peer.
func (c *conn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	c.table.remove(c)
	return c.socket.Close()
}

// connTable tracks open connections and limits their number. It is safe for concurrent use.
//
// Anyone can open a connection and leave its handshake unfinished. If the table rejected new handshakes when it is
// full, such connections could lock out the members and so prevent an election. Instead, a new handshake evicts an
// old one: the oldest from the source address that has the most handshakes in progress. See also knownAllowance.
type connTable struct {
	maxConns      int // maximum size of established, and of known
	maxHandshakes int // maximum size of handshakes

	mu          sync.Mutex
	closed      bool
	handshakes  []*conn            // accepted and not yet authenticated, oldest first
	established map[*conn]struct{} // authenticated, whether accepted or dialed
	known       []netip.Addr       // sources of authenticated peers, most recent last
}

func newConnTable(maxConns, maxHandshakes int) *connTable {
	return &connTable{maxConns: maxConns, maxHandshakes: maxHandshakes, established: make(map[*conn]struct{})}
}

// wrap returns a connection that is not in the table yet.
func (t *connTable) wrap(socket net.Conn) *conn {
	source := ipOf(socket.RemoteAddr())
	if source.Is6() { // one host can use any address of its /64
		source = netip.PrefixFrom(source.WithZone(""), 64).Masked().Addr()
	}
	return &conn{Conn: socket, socket: socket, source: source, table: t, closed: make(chan struct{})}
}

// isKnown reports whether a peer has authenticated from this source.
func (t *connTable) isKnown(source netip.Addr) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.known, source)
}

// addHandshake adds an accepted connection. It returns the connection that was evicted to make room, or nil. The
// caller must close that connection. If the table is closed, addHandshake returns c itself.
func (t *connTable) addHandshake(c *conn) (evicted *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return c
	}
	if len(t.handshakes) >= t.maxHandshakes {
		evicted = t.victim()
		t.handshakes = without(t.handshakes, evicted)
	}
	t.handshakes = append(t.handshakes, c)
	return evicted
}

// victim returns the oldest handshake of the source that has the most. The lock must be held.
func (t *connTable) victim() *conn {
	load := make(map[netip.Addr]int)
	for _, source := range t.known {
		load[source] = -knownAllowance
	}
	for _, c := range t.handshakes {
		load[c.source]++
	}
	// MaxFunc returns the first of equal elements, which is the oldest.
	return slices.MaxFunc(t.handshakes, func(a, b *conn) int { return cmp.Compare(load[a.source], load[b.source]) })
}

// establish adds a connection, dialed or accepted, whose peer has authenticated.
func (t *connTable) establish(c *conn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return net.ErrClosed
	}
	if len(t.established) >= t.maxConns {
		return fmt.Errorf("%w: %d", errFull, t.maxConns)
	}
	t.handshakes = without(t.handshakes, c)
	t.established[c] = struct{}{}

	// Make the source the most recent one, and forget the least recent.
	t.known = without(t.known, c.source)
	t.known = append(t.known, c.source)
	if len(t.known) > t.maxConns {
		t.known = t.known[1:]
	}
	return nil
}

func (t *connTable) remove(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handshakes = without(t.handshakes, c)
	delete(t.established, c)
}

// close closes all connections and rejects new ones.
func (t *connTable) close() {
	t.mu.Lock()
	t.closed = true
	open := slices.Clone(t.handshakes)
	open = slices.AppendSeq(open, maps.Keys(t.established))
	t.mu.Unlock()

	// Close takes the lock itself.
	for _, c := range open {
		_ = c.Close()
	}
}

// without removes an item from a list, in place.
func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}
