package netfault

import (
	"fmt"
	"net"
	"sync"
)

// Network proxies all traffic between the nodes. It is safe for concurrent use.
type Network struct {
	listeners []net.Listener
	targets   []string // listen addresses of the nodes
	wg        sync.WaitGroup

	mu             sync.Mutex
	rules          map[Link]Rule
	changed        chan struct{} // closed and replaced when rules change
	conns          map[*conn]struct{}
	unknownSources []string
	closed         bool
}

// NodeIP returns the IP address that node i must listen on and dial from.
func NodeIP(i int) string { return fmt.Sprintf("127.0.1.%d", i) }

// New starts a healthy network. The targets are the peer addresses on which the nodes listen, each on its NodeIP.
func New(targets ...string) (*Network, error) {
	nw := &Network{targets: targets, rules: map[Link]Rule{}, changed: make(chan struct{}), conns: map[*conn]struct{}{}}
	for i := 1; i <= len(targets); i++ {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.2.%d:0", i))
		if err != nil {
			nw.Close()
			return nil, fmt.Errorf("proxy of node %d: %w", i, err)
		}
		nw.listeners = append(nw.listeners, l)
	}
	for i, l := range nw.listeners {
		nw.wg.Go(func() { nw.accept(l, i+1) })
	}
	return nw, nil
}

// Advertise returns the peer address that node i must advertise.
func (nw *Network) Advertise(i int) string { return nw.listeners[i-1].Addr().String() }

// Set replaces the rule of the given links.
func (nw *Network) Set(rule Rule, links ...Link) {
	nw.mu.Lock()
	for _, l := range links {
		nw.rules[l] = rule
	}
	cut := nw.notifyLocked()
	nw.mu.Unlock()
	for _, c := range cut {
		c.reset()
	}
}

// Heal removes all rules.
func (nw *Network) Heal() {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	clear(nw.rules)
	nw.notifyLocked()
}

// UnknownSources describes the connections that were rejected because their source is not a node's address.
func (nw *Network) UnknownSources() []string {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	return append([]string(nil), nw.unknownSources...)
}

// Close resets all connections and waits for their goroutines.
func (nw *Network) Close() {
	nw.mu.Lock()
	nw.closed = true
	nw.notifyLocked()
	all := make([]*conn, 0, len(nw.conns))
	for c := range nw.conns {
		all = append(all, c)
	}
	nw.mu.Unlock()
	for _, l := range nw.listeners {
		l.Close()
	}
	for _, c := range all {
		c.reset()
	}
	nw.wg.Wait()
}

// notifyLocked signals a rule change and returns the connections to reset.
func (nw *Network) notifyLocked() []*conn {
	close(nw.changed)
	nw.changed = make(chan struct{})
	var cut []*conn
	for c := range nw.conns {
		if nw.rules[c.link].Cut {
			cut = append(cut, c)
		}
	}
	return cut
}

// rule returns the rule of l and a channel that is closed when any rule changes.
func (nw *Network) rule(l Link) (Rule, <-chan struct{}) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	return nw.rules[l], nw.changed
}

func (nw *Network) accept(l net.Listener, to int) {
	for {
		source, err := l.Accept()
		if err != nil {
			return // closed
		}
		sourceIP := source.RemoteAddr().(*net.TCPAddr).IP.String()
		from, ok := nw.nodeAt(sourceIP)
		if !ok {
			nw.reject(source, fmt.Sprintf("%s dialed node %d", sourceIP, to))
			continue
		}
		c := newConn(nw, Link{from, to}, source.(*net.TCPConn))
		if !nw.track(c) {
			c.reset()
			continue
		}
		nw.wg.Go(func() {
			defer nw.untrack(c)
			c.serve(nw.targets[to-1])
		})
	}
}

// nodeAt returns the number of the node that has this IP address.
func (nw *Network) nodeAt(ip string) (node int, ok bool) {
	for i := 1; i <= len(nw.targets); i++ {
		if NodeIP(i) == ip {
			return i, true
		}
	}
	return 0, false
}

func (nw *Network) track(c *conn) bool {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	if nw.closed || nw.rules[c.link].Cut {
		return false
	}
	nw.conns[c] = struct{}{}
	return true
}

func (nw *Network) untrack(c *conn) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	delete(nw.conns, c)
}

func (nw *Network) reject(c net.Conn, reason string) {
	nw.mu.Lock()
	nw.unknownSources = append(nw.unknownSources, reason)
	nw.mu.Unlock()
	c.Close()
}
