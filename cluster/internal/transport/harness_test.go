package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// timeout limits the wait for something that must happen.
const timeout = 30 * time.Second

var (
	ourSecret   = []byte("0123456789abcdef0123456789abcdef")
	otherSecret = []byte("0123456789abcdef0123456789abcdeg")
)

// logBuffer is a log that a test can read.
type logBuffer struct{ testutil.LogBuffer }

func logTo(j *logBuffer) *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

// await waits until the log contains the given text.
func (j *logBuffer) await(t *testing.T, text string) {
	t.Helper()
	eventually(t, func() bool { return j.Count(text) > 0 }, func() any { return j.String() }, text)
}

func eventually(t testing.TB, done func() bool, got func() any, want any) {
	t.Helper()
	testutil.Await(t, func() error {
		if !done() {
			return fmt.Errorf("got %v, want %v", got(), want)
		}
		return nil
	})
}

// node is a Network with an echo handler and a readable log.
type node struct {
	*Network
	callbacks Handler
	log       *logBuffer
	accepted  chan Peer // of connections that have been accepted
}

func (n *node) echo(c net.Conn, peer Peer) {
	defer c.Close()
	select {
	case n.accepted <- peer:
	default:
	}
	_, _ = io.Copy(c, c)
}

var errUnknownNode = errors.New("no stranger is welcome")

func (n *node) newHandler(name string) Handler {
	return Handler{
		Introduce: func() Peer { return Peer{Cluster: "c", Node: name, Address: n.Address()} },
		Admit: func(_ Purpose, peer Peer) error {
			if peer.Node == "stranger" {
				return errUnknownNode
			}
			if peer.Node == "early" {
				return NotYet(errors.New("starting"))
			}
			return nil
		},
		Handle: map[Purpose]func(net.Conn, Peer){
			Forward: n.echo,
			RPC:     func(c net.Conn, peer Peer) { ServeCalls(c, timeout, answer) },
		},
	}
}

// open listens on loopback; serve must follow.
func open(t testing.TB, name string, cfg Config) *node {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = "127.0.0.1:0"
	}
	n := &node{log: &logBuffer{}, accepted: make(chan Peer, 100)}
	cfg.Logger = logTo(n.log)
	var err error
	if n.Network, err = Listen(cfg); err != nil {
		t.Fatal(err)
	}
	n.callbacks = n.newHandler(name)
	return n
}

// serve serves until the test ends.
func (n *node) serve(t testing.TB) {
	n.Serve(n.callbacks)
	t.Cleanup(func() { n.Close() })
}

// start opens and serves a Network.
func start(t testing.TB, name string, cfg Config) *node {
	t.Helper()
	n := open(t, name, cfg)
	n.serve(t)
	return n
}

// wantEcho checks that data makes a round trip.
func wantEcho(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetDeadline(time.Now().Add(timeout))
	if _, err := c.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(c, got); err != nil || string(got) != "hello" {
		t.Fatalf("got %q, %v, want %q", got, err, "hello")
	}
}

// awaitConnect waits until a can talk to b.
func awaitConnect(t *testing.T, a *node, address string) {
	t.Helper()
	var c net.Conn
	var err error
	eventually(t, func() bool {
		c, _, err = a.Dial(t.Context(), address, Forward)
		return err == nil
	}, func() any { return err }, "a connection")
	wantEcho(t, c)
	c.Close()
}

// wantConnect fails the test unless a can talk to b.
func wantConnect(t *testing.T, a *node, address string) {
	t.Helper()
	c, _, err := a.Dial(t.Context(), address, Forward)
	if err != nil {
		t.Fatal(err)
	}
	wantEcho(t, c)
	c.Close()
}

// wantDialError fails the test unless dialing fails with an error that contains the given text.
func wantDialError(t *testing.T, a *node, address, reason string) {
	t.Helper()
	c, _, err := a.Dial(t.Context(), address, Forward)
	if err == nil {
		c.Close()
	}
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want %q", err, reason)
	}
}

func (n *node) connCount() int {
	n.conns.mu.Lock()
	defer n.conns.mu.Unlock()
	return len(n.conns.handshakes) + len(n.conns.established)
}

func awaitNoConns(t *testing.T, n *node) {
	t.Helper()
	eventually(t, func() bool { return n.connCount() == 0 }, func() any { return n.connCount() }, "no connections")
}

// dialSilent connects and sends nothing.
func dialSilent(t *testing.T, n *node) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", n.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// awaitClose waits until the other end has closed, and returns the data that it sent.
func awaitClose(t *testing.T, c net.Conn) string {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(timeout))
	said, err := io.ReadAll(c)
	var netErr net.Error
	if errors.As(err, &netErr) && netErr.Timeout() {
		t.Fatalf("got %v after %q, want it closed", err, said)
	}
	return string(said)
}

// intruderConfig is for a TLS client that poses as a peer, and has no credentials.
func intruderConfig() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, NextProtos: []string{peerProtocol}}
}
