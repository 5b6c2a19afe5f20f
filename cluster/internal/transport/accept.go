package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// The accept loop backs off after an error, so that a process without file descriptors does not spin.
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = time.Second
	// A rejected connection is drained within these limits.
	drainTimeout = time.Second
	drainBytes   = 16 << 10
)

// wrongPortReply is the answer to anything that is not a peer, as an error of the Redis protocol. That is most likely a
// client with the wrong port. Without an answer, it would see an outage, and might start its work without a permit.
const wrongPortReply = "-DENIED this port is for other nodes (--peer-listen); clients use the port of --listen, by default 7360\r\n"

var errEvicted = errors.New("too many unauthenticated connections")

// Serve accepts connections in the background until Close. Call it once, before the first Dial.
func (n *Network) Serve(h Handler) {
	n.handler = h
	n.wg.Go(n.acceptLoop)
	if m, ok := n.creds.(*mutualTLS); ok {
		n.wg.Go(func() { m.Watch(n.ctx) })
	}
}

// ReloadCertificate loads the files for mutual TLS now, and logs the result. It does nothing without them.
func (n *Network) ReloadCertificate() {
	if m, ok := n.creds.(*mutualTLS); ok {
		m.Reload()
	}
}

// CertificateExpiry returns when peers will stop accepting this node's certificate, or zero without mutual TLS.
func (n *Network) CertificateExpiry() time.Time {
	if m, ok := n.creds.(*mutualTLS); ok {
		return *m.expiry.Load()
	}
	return time.Time{}
}

func (n *Network) acceptLoop() {
	pause := minAcceptPause
	for n.ctx.Err() == nil {
		socket, err := n.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			n.warn("accept failed", n.listener.Addr().String(), err)
			wakeup.Sleep(n.ctx, pause, nil)
			pause = min(2*pause, maxAcceptPause)
			continue
		}
		pause = minAcceptPause

		c := n.conns.wrap(socket)
		evicted := n.conns.addHandshake(c)
		if evicted != nil {
			n.logRejection(evicted, errEvicted)
			_ = evicted.Close()
		}
		n.wg.Go(func() { n.handleConn(c) })
	}
}

// handleConn authenticates an accepted connection, and passes it to the handler of its purpose.
func (n *Network) handleConn(c *conn) {
	socket.EnableKeepAlive(c.socket)

	c.SetDeadline(time.Now().Add(n.timeout))
	purpose, peer, err := n.serverHandshake(c)
	if err != nil {
		n.logRejection(c, err)
		if errors.Is(err, errProtocol) {
			_, _ = io.WriteString(c, wrongPortReply) // the connection is closed either way
		}
		drain(c.socket)
		_ = c.Close()
		return
	}
	c.SetDeadline(time.Time{})

	n.handler.Handle[purpose](c, peer)
}

// serverHandshake reads the peer's hello, and answers it with this node's identity or the reason for a rejection.
func (n *Network) serverHandshake(c *conn) (Purpose, Peer, error) {
	if n.creds != nil {
		if err := n.acceptTLS(c); err != nil {
			return 0, Peer{}, err
		}
	}

	purpose, peer, err := readHello(c)
	if isDisconnect(err) {
		return 0, Peer{}, err
	}
	if errors.Is(err, errProtocol) {
		return 0, Peer{}, err // only a peer could read our rejection, so handleConn sends wrongPortReply
	}
	if err != nil {
		return 0, Peer{}, reject(c, explain(err, n.creds))
	}

	if err := n.admit(c, purpose, peer); err != nil {
		return 0, Peer{}, reject(c, err)
	}
	return purpose, peer, writeAccept(c, n.handler.Introduce())
}

// reject tries to send the reason for a rejection to the peer, and returns it.
func reject(c *conn, reason error) error {
	_ = writeReject(c, reason) // the connection is closed either way
	return reason
}

// acceptTLS runs the TLS handshake, and makes c use TLS from then on.
func (n *Network) acceptTLS(c *conn) error {
	tlsConn := tls.Server(c.socket, &tls.Config{
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if err := n.admitTLS(c, hello); err != nil {
				return nil, err
			}
			return n.creds.serverConfig(), nil
		},
	})
	if err := tlsConn.HandshakeContext(n.ctx); err != nil {
		err = explain(err, n.creds)
		if errors.Is(err, errPlain) { // such a peer cannot read a TLS alert
			_ = writeReject(c.socket, errors.New("this node requires TLS"))
		}
		return err
	}
	c.Conn = tlsConn
	return nil
}

// admitTLS lets a TLS handshake go on from its first message to the expensive part. Strangers are rate-limited.
//
// Whatever is not a peer is rejected without a wait. If many clients have the wrong port, most of them would otherwise
// be evicted without an answer; see wrongPortReply.
func (n *Network) admitTLS(c *conn, hello *tls.ClientHelloInfo) error {
	if !slices.Contains(hello.SupportedProtos, peerProtocol) {
		return errProtocol
	}
	if n.conns.isKnown(c.source) {
		return nil
	}

	select {
	case <-n.strangerTicks:
		return nil
	case <-c.closed: // evicted, or the network is closing
		return net.ErrClosed
	}
}

func (n *Network) admit(c *conn, p Purpose, peer Peer) error {
	if n.handler.Handle[p] == nil {
		return fmt.Errorf("unknown purpose %q", p)
	}
	if err := n.handler.Admit(p, peer); err != nil {
		return err
	}
	return n.conns.establish(c)
}

// drain lets the peer read the reason for a rejection. Closing a socket with unread data resets the
// connection, which discards what was written.
func drain(socket net.Conn) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return
	}
	if err := tcp.CloseWrite(); err != nil {
		return
	}
	socket.SetReadDeadline(time.Now().Add(drainTimeout))
	_, _ = io.CopyN(io.Discard, socket, drainBytes)
}

func (n *Network) logRejection(c *conn, err error) {
	if n.ctx.Err() == nil && !isDisconnect(err) && !isNotYet(err) {
		n.warn("rejected a connection", ipOf(c.socket.RemoteAddr()).String(), err)
	}
}
