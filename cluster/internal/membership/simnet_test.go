package membership

import (
	"context"
	"encoding/json"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// simNetwork connects nodes in memory, so that tests can run on synctest's clock.
type simNetwork struct {
	mu        sync.Mutex
	endpoints map[string]*endpoint // by listen address
	silent    map[string]bool      // addresses that drop all packets

	raftDelay atomic.Int64 // how many nanoseconds each request of Raft takes to arrive
	byteDelay atomic.Int64 // how many nanoseconds each byte of such a request adds
}

// delayedConn is the dialing end of a Raft connection.
type delayedConn struct {
	net.Conn
	network *simNetwork
}

func (c delayedConn) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(c.network.raftDelay.Load() + int64(len(p))*c.network.byteDelay.Load()))
	return c.Conn.Write(p)
}

// blackhole makes new connections and polls to address hang.
func (s *simNetwork) blackhole(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent[address] = true
}

// heal undoes blackhole.
func (s *simNetwork) heal(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.silent, address)
}

// endpoint implements Network for one process.
type endpoint struct {
	net               *simNetwork
	listen, advertise string
	manager           *Manager
	raft              *transport.RaftTransport

	// Guarded by net.mu.
	conns       []net.Conn
	raftBlocked bool
	polled      map[string]*endpoint // the far ends of the connections that Poll keeps, by address
	handshakes  int                  // how many this endpoint has begun
}

func (e *endpoint) open() {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.net.endpoints[e.listen] = e
	e.polled = map[string]*endpoint{}
}

func (e *endpoint) close() {
	e.blockRaft()
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	delete(e.net.endpoints, e.listen)
}

// blockRaft cuts all Raft connections. The node still answers RPCs.
func (e *endpoint) blockRaft() {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.raftBlocked = true
	for _, c := range e.conns {
		c.Close()
	}
}

func (e *endpoint) unblockRaft() {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.raftBlocked = false
}

func (e *endpoint) Address() string { return e.advertise }

func (e *endpoint) handshake(ctx context.Context, address string, p transport.Purpose) (*endpoint, error) {
	e.net.mu.Lock()
	remote, silent := e.net.endpoints[address], e.net.silent[address]
	e.handshakes++
	e.net.mu.Unlock()
	if silent {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if remote == nil {
		return nil, syscall.ECONNREFUSED
	}
	if err := remote.manager.Admit(p, e.manager.Introduce()); err != nil {
		return nil, &transport.RejectedError{Reason: err.Error()}
	}
	return remote, nil
}

func (e *endpoint) Dial(ctx context.Context, address string, p transport.Purpose) (net.Conn, transport.Peer, error) {
	remote, err := e.handshake(ctx, address, p)
	if err != nil {
		return nil, transport.Peer{}, err
	}
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	if e.raftBlocked || remote.raftBlocked {
		return nil, transport.Peer{}, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	e.conns, remote.conns = append(e.conns, near), append(remote.conns, far)
	go remote.raft.Handle(far, e.manager.Introduce())
	return delayedConn{near, e.net}, remote.manager.Introduce(), nil
}

func (e *endpoint) Call(ctx context.Context, address string, req, resp any) (transport.Peer, error) {
	remote, err := e.handshake(ctx, address, transport.RPC)
	if err != nil {
		return transport.Peer{}, transport.NotSentError{Err: err}
	}
	return e.exchange(ctx, remote, req, resp)
}

// Poll makes no further handshake while the same process answers at the address.
func (e *endpoint) Poll(ctx context.Context, address string, req, resp any) (transport.Peer, error) {
	e.net.mu.Lock()
	remote := e.net.endpoints[address]
	kept := remote != nil && remote == e.polled[address] && !e.net.silent[address]
	e.polled[address] = remote
	e.net.mu.Unlock()

	if kept {
		return e.exchange(ctx, remote, req, resp)
	}
	return e.Call(ctx, address, req, resp)
}

func (e *endpoint) handshakeCount() int {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	return e.handshakes
}

func (e *endpoint) exchange(ctx context.Context, remote *endpoint, req, resp any) (transport.Peer, error) {
	body, _ := json.Marshal(req)
	result, err := remote.manager.serve(ctx, e.manager.Introduce(), body)
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case err != nil:
		err = &transport.RejectedError{Reason: err.Error()}
	default:
		body, _ = json.Marshal(result)
		err = json.Unmarshal(body, resp)
	}
	return remote.manager.Introduce(), err
}
