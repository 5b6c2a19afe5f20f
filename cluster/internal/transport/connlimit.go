package transport

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// knownAllowance is how many handshakes of a known source do not count against it in an eviction.
const knownAllowance = 16

var errFull = errors.New("too many connections between peers")

// conn is a connection that a connTable tracks.
type conn struct {
	net.Conn // the socket, or TLS on top of it
	socket   net.Conn
	source   netip.Addr
	table    *connTable
}

// Close closes the socket without waiting for the peer.
func (c *conn) Close() error {
	c.table.remove(c)
	return c.socket.Close()
}

// connTable tracks open connections and limits their number. It is safe for concurrent use.
//
// Handshakes are unauthenticated. If a full table rejected new ones, idle connections could lock out the
// members and so prevent an election. Instead, a new handshake evicts the oldest one of the source that has
// the most. If a peer has authenticated from a source, its first knownAllowance handshakes do not count.
type connTable struct {
	maxConns, maxHandshakes int

	mu          sync.Mutex
	closed      bool
	handshakes  []*conn // accepted and not yet authenticated, oldest first
	established map[*conn]struct{}
	known       []netip.Addr // sources of authenticated peers, most recent last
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
	return &conn{Conn: socket, socket: socket, source: source, table: t}
}

// addHandshake adds an accepted connection. The caller closes the connection that it evicts, if any.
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

func (t *connTable) victim() *conn {
	load := make(map[netip.Addr]int)
	for _, source := range t.known {
		load[source] = -knownAllowance
	}
	for _, c := range t.handshakes {
		load[c.source]++
	}
	return slices.MaxFunc(t.handshakes, func(a, b *conn) int { return load[a.source] - load[b.source] })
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
	if t.known = append(without(t.known, c.source), c.source); len(t.known) > t.maxConns {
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
	open := slices.AppendSeq(slices.Clone(t.handshakes), maps.Keys(t.established))
	t.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
}

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}
