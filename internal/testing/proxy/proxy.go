package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// state selects how the proxy treats traffic.
type state int

const (
	forwarding      state = iota
	holding               // both directions stall, but connections stay open
	holdingCommand        // a connection stalls when it sends Proxy.command
	droppingReplies       // only requests are forwarded
	rejecting             // new connections are closed at once
)

// Proxy forwards connections from Addr to its targets in turn. It has no health checks: if a target refuses a
// connection, the proxy closes the client's. It is safe for concurrent use.
type Proxy struct {
	Addr string

	listener net.Listener
	wg       sync.WaitGroup

	roundTrips atomic.Int64
	held       atomic.Int64
	accepted   atomic.Int64
	open       atomic.Int64

	replicationDelay atomic.Int64 // a time.Duration

	mu      sync.Mutex
	targets []string // never empty; the first one gets the next connection
	state   state
	command string        // the name that Hold has set
	changed chan struct{} // closed when the state changes
	conns   map[net.Conn]bool
	limit   byteLimit
}

// byteLimit is a pending BreakAfter.
type byteLimit struct {
	set       bool
	replies   bool // count reply bytes instead of request bytes
	remaining int
}

// exchange is what the two directions of a connection share.
type exchange struct {
	awaitingReply atomic.Bool // the last bytes came from the client
	isReplica     atomic.Bool // the client has sent PSYNC
}

// Start starts a proxy on a free loopback port.
func Start(targets ...string) (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start proxy: %w", err)
	}
	return Serve(l, targets...), nil
}

// Serve starts a proxy on a listener, which it takes over. It needs at least one target.
func Serve(l net.Listener, targets ...string) *Proxy {
	p := &Proxy{
		Addr:     l.Addr().String(),
		listener: l,
		targets:  slices.Clone(targets),
		changed:  make(chan struct{}),
		conns:    map[net.Conn]bool{},
	}
	p.wg.Go(p.accept)
	return p
}

// SetTargets replaces the targets with at least one other. The connections to the previous ones stay open, as they do
// when a Kubernetes pod stops being ready.
func (p *Proxy) SetTargets(targets ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.targets = slices.Clone(targets)
}

// Accepted returns how many connections clients have opened so far.
func (p *Proxy) Accepted() int64 { return p.accepted.Load() }

// Open returns how many connections of clients are open.
func (p *Proxy) Open() int64 { return p.open.Load() }

// Silence holds all traffic without closing connections, like an unplugged cable.
func (p *Proxy) Silence() { p.set(holding) }

// Hold stalls each connection when it sends a command, such as "SEM.ACQUIRE". New connections still pass their
// handshake. Restore delivers the command even if its client has disconnected meanwhile.
func (p *Proxy) Hold(command string) {
	p.mu.Lock()
	p.command = command
	p.mu.Unlock()
	p.set(holdingCommand)
}

// Held returns how often the proxy has started to hold traffic.
func (p *Proxy) Held() int64 { return p.held.Load() }

// DropReplies forwards requests but discards replies.
func (p *Proxy) DropReplies() { p.set(droppingReplies) }

// DelayReplication delays what a Redis master sends to its replicas, and leaves its other connections alone. The proxy
// sleeps for d after each read, so light traffic arrives after between d and twice d.
func (p *Proxy) DelayReplication(d time.Duration) { p.replicationDelay.Store(int64(d)) }

// Shut closes existing and new connections, as if the server were down.
func (p *Proxy) Shut() {
	p.set(rejecting)
	p.Break()
}

// Restore resumes forwarding and delivers any held traffic.
func (p *Proxy) Restore() { p.set(forwarding) }

// Break closes all connections, but still accepts new ones.
func (p *Proxy) Break() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.Close()
	}
}

// BreakAfter calls Break after n request bytes, or reply bytes if replies is set.
func (p *Proxy) BreakAfter(n int, replies bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit = byteLimit{true, replies, n}
}

// consume counts bytes against the limit. It returns how many may pass and whether the limit was reached.
func (p *Proxy) consume(size int, replies bool) (int, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.limit.set || p.limit.replies != replies {
		return size, false
	}
	if size < p.limit.remaining {
		p.limit.remaining -= size
		return size, false
	}
	p.limit.set = false
	return p.limit.remaining, true
}

// RoundTrips returns how often the server has started to reply after new request bytes, over all connections.
// A pipeline that is written at once counts as one.
func (p *Proxy) RoundTrips() int64 { return p.roundTrips.Load() }

// Close stops the proxy and waits for its goroutines.
func (p *Proxy) Close() error {
	err := p.listener.Close()
	p.Shut()
	p.wg.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func (p *Proxy) set(s state) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = s
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *Proxy) currentState() (state, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state, p.changed
}

func (p *Proxy) containsCommand(data []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(data, []byte(p.command))
}

func (p *Proxy) accept() {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.accepted.Add(1)
		target := p.nextTarget()
		p.wg.Go(func() { p.serve(c, target) })
	}
}

// nextTarget returns the target whose turn it is, and moves it to the end.
func (p *Proxy) nextTarget() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	target := p.targets[0]
	p.targets = append(p.targets[1:], target)
	return target
}

// track registers c for Break. If the proxy is rejecting connections, it closes c and returns false.
func (p *Proxy) track(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == rejecting {
		_ = c.Close()
		return false
	}
	p.conns[c] = true
	return true
}

func (p *Proxy) untrack(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

func (p *Proxy) serve(client net.Conn, target string) {
	p.open.Add(1)
	defer p.open.Add(-1)
	if !p.track(client) {
		return
	}
	defer p.untrack(client)
	server, err := net.Dial("tcp", target)
	if err != nil || !p.track(server) {
		return
	}
	defer p.untrack(server)
	var shared exchange
	var replies sync.WaitGroup
	replies.Go(func() {
		p.forward(server, client, true, &shared)
		_ = client.Close()
	})
	p.forward(client, server, false, &shared)
	_ = server.Close()
	replies.Wait()
}

// forward copies one direction until either side closes.
func (p *Proxy) forward(from io.Reader, to io.Writer, replies bool, shared *exchange) {
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 && shared.awaitingReply.Swap(!replies) && replies {
			p.roundTrips.Add(1)
		}

		if !replies && bytes.Contains(buf[:n], []byte("\r\nPSYNC\r\n")) {
			shared.isReplica.Store(true)
		}
		if replies && shared.isReplica.Load() {
			time.Sleep(time.Duration(p.replicationDelay.Load()))
		}

		if n > 0 && !p.deliver(to, buf[:n], replies) {
			return
		}
		if err != nil {
			p.deliver(to, nil, false) // Silence holds EOF too
			return
		}
	}
}

// deliver writes, holds or drops bytes according to the state. It reports whether to continue.
func (p *Proxy) deliver(to io.Writer, data []byte, replies bool) bool {
	for {
		s, changed := p.currentState()
		switch {
		case s == holding, s == holdingCommand && p.containsCommand(data):
			p.held.Add(1)
			<-changed
			continue
		case s == droppingReplies && replies:
			return true
		case s == rejecting:
			return false
		}
		n, breaks := p.consume(len(data), replies)
		_, err := to.Write(data[:n])
		if breaks {
			p.Break()
		}
		return err == nil && !breaks
	}
}
