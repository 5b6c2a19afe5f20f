package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/semserver/semserver/internal/socket"
)

// Dial opens a connection and returns the identity of the node that answered. The error is a *RejectedError if the
// peer rejects the connection, and net.ErrClosed after Close. Names are resolved on every call. The caller
// closes the connection.
func (n *Network) Dial(ctx context.Context, address string, p Purpose) (net.Conn, Peer, error) {
	c, peer, err := n.dial(ctx, address, p)
	switch {
	case err == nil:
		return c, peer, nil
	case n.ctx.Err() != nil:
		return nil, Peer{}, net.ErrClosed
	case ctx.Err() != nil:
		return nil, Peer{}, fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	n.logDialError(address, err)
	return nil, Peer{}, err
}

func (n *Network) dial(ctx context.Context, address string, p Purpose) (*conn, Peer, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, Peer{}, err
	}

	// Close cancels the dial too.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(n.ctx, cancel)
	defer stop()

	dialer := net.Dialer{Timeout: n.timeout, ControlContext: n.beforeConnect}
	tcp, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, Peer{}, err
	}
	socket.EnableKeepAlive(tcp)

	c := n.conns.wrap(tcp)
	peer, err := n.clientHandshake(ctx, c, host, p)
	if err != nil {
		tcp.Close()
		return nil, Peer{}, explain(err, n.creds)
	}
	if err := n.conns.establish(c); err != nil {
		tcp.Close()
		return nil, Peer{}, err
	}
	return c, peer, nil
}

// beforeConnect is the dialer's hook for each resolved IP address. It rejects a remote address if the node is
// limited to loopback, and binds the socket to the IP address on which the node listens.
func (n *Network) beforeConnect(_ context.Context, _, address string, socket syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	target := to.Addr().Unmap()
	if n.cfg.Security.loopbackOnly() && !target.IsLoopback() {
		return authRequiredError(address)
	}
	if !canBind(n.source, target) {
		return nil
	}
	return socket.Control(func(fd uintptr) { bindSource(fd, n.source) })
}

// clientHandshake starts TLS if this node uses it, sends the hello, and returns the peer's identity.
func (n *Network) clientHandshake(ctx context.Context, c *conn, host string, p Purpose) (Peer, error) {
	c.SetDeadline(time.Now().Add(n.timeout))
	stop := context.AfterFunc(ctx, func() { interrupt(c.socket) })
	defer stop()

	if n.creds != nil {
		tlsConn := tls.Client(c.socket, n.creds.clientConfig(host))
		if err := tlsConn.HandshakeContext(ctx); err != nil {
			return Peer{}, err
		}
		c.Conn = tlsConn
	}

	if err := writeHello(c, p, n.handler.Introduce()); err != nil {
		return Peer{}, fmt.Errorf("write hello: %w", err)
	}
	peer, err := readHelloReply(c)
	if err != nil {
		return Peer{}, err
	}

	// If ctx has just ended, interrupt may still be running. It could break the connection after we return it.
	interrupted := !stop()
	if interrupted {
		return Peer{}, ctx.Err()
	}
	c.SetDeadline(time.Time{})
	return peer, nil
}

// logDialError warns of errors that suggest a wrong configuration. It is silent about a peer that is merely
// unreachable, because package membership logs that once per outage.
func (n *Network) logDialError(address string, err error) {
	var netErr *net.OpError
	var rejected *RejectedError
	switch {
	case errors.As(err, &rejected):
		if !rejected.NotYet {
			n.warn("peer rejected this node", address, err)
		}
	case errors.Is(err, errFull), errors.Is(err, errUnauthenticated):
		n.warn("cannot connect to peer", address, err)
	case errors.As(err, &netErr), isDisconnect(err):
		// The peer is unreachable.
	default:
		n.warn("handshake with peer failed", address, err)
	}
}
