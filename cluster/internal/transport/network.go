package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/loglimit"
)

const (
	// MaxConns limits authenticated connections, accepted plus dialed.
	MaxConns = 256
	// maxHandshakes limits accepted connections that have not authenticated yet.
	maxHandshakes = 64
	// strangerInterval is the time between two TLS handshakes with sources from which no peer has authenticated. A
	// handshake costs this node up to a millisecond of CPU, and a stranger who replays its first message almost nothing.
	strangerInterval = 10 * time.Millisecond
	// handshakeTimeout limits a handshake. Dial applies it twice: to the TCP connect, and then to the handshake.
	handshakeTimeout = 5 * time.Second
)

// Config configures a Network.
type Config struct {
	Listen    string // host:port
	Advertise string // host:port at which peers reach this node; the default is Listen
	Security  Security
	Logger    *slog.Logger // optional
}

// Network accepts and dials a node's connections to its peers. It is safe for concurrent use.
type Network struct {
	cfg      Config
	listener net.Listener
	source   netip.Addr  // local address for Dial; if it is zero, the system chooses
	creds    credentials // nil without TLS
	log      *loglimit.Limiter
	timeout  time.Duration // handshakeTimeout, unless a test changes it
	handler  Handler
	conns    *connTable
	// kept maps an address to a *keptConn.
	// Invariant: no call is in progress on these connections.
	kept sync.Map
	// strangerTicks delivers one value per strangerInterval, to the connections in the order in which they wait.
	strangerTicks <-chan time.Time

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Handler connects a Network with its node. The functions are called concurrently.
type Handler struct {
	// Introduce returns this node's identity for a handshake.
	Introduce func() Peer
	// Admit decides whether an authenticated peer may connect. If it returns an error, the peer is
	// rejected and receives the error's text.
	Admit func(Purpose, Peer) error
	// Handle has one function per purpose, which serves an accepted connection. The function must close the
	// connection when it is done, and must return if Network.Close closes it first.
	Handle map[Purpose]func(net.Conn, Peer)
}

// Listen validates the configuration and binds the port. The caller must call Serve and Close.
func Listen(cfg Config) (*Network, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	creds, err := cfg.Security.loadCredentials(cfg.Listen, cfg.Advertise, cfg.Logger)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for peers (--peer-listen): %w", err)
	}

	// Security accepts the name localhost without resolving it, so check the address that was really bound.
	bound := l.Addr().String()
	if cfg.Security.loopbackOnly() && !isLoopback(bound) {
		l.Close()
		return nil, authRequiredError(bound)
	}
	if cfg.Advertise == "" {
		cfg.Advertise = withBoundPort(cfg.Listen, l)
	}
	return newNetwork(cfg, creds, l), nil
}

// withBoundPort replaces the port of listen, which may be 0, with the port that was bound.
func withBoundPort(listen string, l net.Listener) string {
	host, _, _ := net.SplitHostPort(listen)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(host, port)
}

func newNetwork(cfg Config, creds credentials, l net.Listener) *Network {
	n := &Network{
		cfg:      cfg,
		listener: l,
		source:   ipOf(l.Addr()),
		creds:    creds,
		log:      loglimit.New(cfg.Logger, loglimit.Interval),
		timeout:  handshakeTimeout,
		conns:    newConnTable(MaxConns, maxHandshakes),

		strangerTicks: time.Tick(strangerInterval),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// Address returns this node's advertised address.
func (n *Network) Address() string { return n.cfg.Advertise }

// ListenIP returns the IP address to which the port is bound.
func (n *Network) ListenIP() netip.Addr { return n.source }

// Close closes the port and all connections, cancels dials, and waits for the handlers. It is idempotent.
func (n *Network) Close() error {
	n.cancel()
	err := n.listener.Close()
	n.conns.close()
	n.wg.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func (n *Network) warn(message, address string, err error) {
	// The errors of crypto/tls can quote a peer's message, which may have many kilobytes.
	n.log.Log(slog.LevelWarn, message, address, "address", address, "error", truncate(err.Error(), maxReason))
}
