package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener is a listener without a network: its connections are pipes, from addresses that a test
// chooses, in the time of a synctest bubble.
type pipeListener struct {
	conns  chan net.Conn
	fail   chan error
	closed chan struct{}
	asked  atomic.Int64
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), fail: make(chan error), closed: make(chan struct{})}
}

func (d *pipeListener) Accept() (net.Conn, error) {
	d.asked.Add(1)
	select {
	case c := <-d.conns:
		return c, nil
	case err := <-d.fail:
		return nil, err
	case <-d.closed:
		return nil, net.ErrClosed
	}
}

func (d *pipeListener) Close() error   { close(d.closed); return nil }
func (d *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 100), Port: 7361} }

// pipeConn is the end of a pipe that has been accepted.
type pipeConn struct {
	net.Conn
	from net.Addr
}

func (v pipeConn) RemoteAddr() net.Addr { return v.from }

// connect opens a connection from an address and returns the client's end.
func (d *pipeListener) connect(from string) net.Conn {
	theirs, ours := net.Pipe()
	d.conns <- pipeConn{ours, &net.TCPAddr{IP: net.ParseIP(from), Port: 1}}
	synctest.Wait()
	return theirs
}

// serve serves a pipeListener in a bubble.
func (d *pipeListener) serve(t *testing.T, cfg Config) *node {
	t.Helper()
	cfg.Listen = "10.0.0.100:7361"
	n := &node{log: &logBuffer{}, accepted: make(chan Peer, 100)}
	cfg.Logger = logTo(n.log)
	creds, err := cfg.Security.loadCredentials(cfg.Listen, "", cfg.Logger)
	if err != nil {
		t.Fatal(err)
	}
	n.Network = newNetwork(cfg, creds, d)
	n.Serve(n.newHandler("n"))
	return n
}

func isClosed(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, io.EOF)
}

func TestIdleConnectionsDoNotLockOutPeers(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			n := open(t, "n", Config{Security: security})
			n.timeout = time.Hour
			n.serve(t)
			oldest := dialSilent(t, n)
			for range maxHandshakes {
				dialSilent(t, n)
			}
			awaitClose(t, oldest)
			n.log.await(t, errEvicted.Error())
			wantConnect(t, start(t, "a", Config{Security: security}), n.Address())
		})
	}
}

func TestFloodDoesNotEvictPeerHandshake(t *testing.T) {
	for name, tc := range map[string]struct {
		pattern string
		sources int
		known   bool
	}{
		"new peer, six addresses":    {"10.0.1.%d", 6, false},
		"new peer, one IPv6 network": {"2001:db8::%d", 200, false},
		"known peer, many addresses": {"10.0.1.%d", 200, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newPipeListener()
				n := l.serve(t, Config{Security: Security{Plain: true}})
				defer n.Close()
				handshake := func(c net.Conn) {
					defer c.Close()
					if err := writeHello(c, Forward, Peer{Node: "a"}); err != nil {
						t.Fatal(err)
					}
					if _, err := readHelloReply(c); err != nil {
						t.Fatal(err)
					}
				}
				if tc.known {
					handshake(l.connect("10.0.0.1"))
				}
				slow := l.connect("10.0.0.1")
				for i := range 5 * maxHandshakes {
					l.connect(fmt.Sprintf(tc.pattern, i%tc.sources))
				}
				if got := n.connCount(); got != maxHandshakes {
					t.Errorf("got %d open connections, want %d", got, maxHandshakes)
				}
				handshake(slow)
			})
		})
	}
}

func TestSlowHandshakeTimesOut(t *testing.T) {
	for kind, creds := range map[string]func(t *testing.T) Security{
		"plain":  func(*testing.T) Security { return Security{Plain: true} },
		"secret": func(*testing.T) Security { return Security{Secret: ourSecret} },
		"files":  func(t *testing.T) Security { return newAuthority(t).issue(t, "10.0.0.100") },
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newPipeListener()
				n := d.serve(t, Config{Security: creds(t)})
				defer n.Close()
				c := d.connect("10.0.0.1")
				words := "semp\x01f\x0f\x00{                 "
				if kind != "plain" {
					words = "\x16\x03\x01\x01\x00\x01\x00\x00\xfc\x03\x03              "
				}
				began := time.Now()
				go func() { _, _ = io.Copy(io.Discard, c) }()
				for _, b := range []byte(words) {
					if _, err := c.Write([]byte{b}); err != nil {
						break
					}
					time.Sleep(time.Second)
				}
				if took := time.Since(began); took > handshakeTimeout+time.Second {
					t.Errorf("got %v until it was closed, want %v", took, handshakeTimeout)
				}
				synctest.Wait()
				if !strings.Contains(n.log.String(), "handshake timed out") {
					t.Errorf("got %q, want that it was slow", n.log)
				}
				awaitNoConns(t, n)
			})
		})
	}
}

func TestAcceptDoesNotSpinWhenItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newPipeListener()
		n := d.serve(t, Config{Security: Security{Plain: true}})
		stop := make(chan struct{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for {
				select {
				case d.fail <- syscall.EMFILE:
				case <-stop:
					return
				}
			}
		}()
		time.Sleep(time.Minute)
		close(stop)
		<-done
		if got := d.asked.Load(); got > 70 {
			t.Errorf("got %d attempts in a minute, want about one a second", got)
		}
		if got := n.log.Count("accept failed"); got < 2 || got > 7 {
			t.Errorf("got %d lines, want about one every 10 s:\n%s", got, n.log)
		}

		time.Sleep(time.Second)
		c := d.connect("10.0.0.1") // the listener still accepts connections
		d.fail <- syscall.EMFILE
		synctest.Wait()
		began := time.Now()
		n.Close()
		if took := time.Since(began); took != 0 {
			t.Errorf("got %v to close, want it not to wait for the pause", took)
		}
		if !isClosed(c) {
			t.Error("got an open connection, want it closed")
		}
	})
}

func TestPeersBeyondTheLimitAreRefused(t *testing.T) {
	a, b := start(t, "a", Config{}), open(t, "b", Config{})
	b.conns.maxConns = 2
	b.serve(t)
	var held []net.Conn
	for range 2 {
		c, _, err := a.Dial(t.Context(), b.Address(), Forward)
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, c)
	}
	wantDialError(t, a, b.Address(), "rejected by peer: too many connections between peers: 2")
	b.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="too many connections between peers: 2"`)
	wantDialError(t, b, a.Address(), "too many connections between peers: 2")
	b.log.await(t, `msg="cannot connect to peer"`)

	held[0].Close()
	awaitConnect(t, b, a.Address()) // there is room again
	held[1].Close()
	awaitNoConns(t, a)
	awaitNoConns(t, b)
}

func TestHandshakesDoNotCountAgainstMaxConns(t *testing.T) {
	a, b := start(t, "a", Config{}), open(t, "b", Config{})
	b.conns.maxConns = 1
	b.serve(t)
	for range 10 {
		dialSilent(t, b)
	}
	eventually(t, func() bool { return b.connCount() == 10 }, func() any { return b.connCount() }, "10 handshakes")
	wantConnect(t, a, b.Address())
}

func TestGarbageFloodLeaksNothing(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			n := start(t, "n", Config{Security: security})
			var flood sync.WaitGroup
			for i := range 8 {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				flood.Go(func() {
					for range 25 {
						c, err := net.Dial("tcp", n.listener.Addr().String())
						if err != nil {
							t.Error(err)
							return
						}
						words := make([]byte, random.IntN(2000))
						for j := range words {
							words[j] = byte(random.Uint32())
						}
						if random.IntN(2) == 0 {
							copy(words, "semp\x01f\x00")
						}
						_, _ = c.Write(words)
						c.Close()
					}
				})
			}
			flood.Wait()
			awaitConnect(t, start(t, "a", Config{Security: security}), n.Address())
			awaitNoConns(t, n)
			if len(n.accepted) != 1 {
				t.Errorf("got %d connections, want only the peer's to reach its handler", len(n.accepted))
			}
			if got := n.log.Count("\n"); got > 3 {
				t.Errorf("got %d lines, want a few:\n%s", got, n.log)
			}
		})
	}
}

func TestTLSHandshakesOfStrangersAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPipeListener()
		n := l.serve(t, Config{Security: Security{Secret: ourSecret}})
		defer n.Close()

		// The client sees the node's certificate once the node has done the expensive part.
		var started atomic.Int64
		config := intruderConfig()
		config.VerifyConnection = func(tls.ConnectionState) error {
			started.Add(1)
			return nil
		}
		knock := func(source string) {
			c := tls.Client(l.connect(source), config)
			go func() { _ = c.Handshake() }()
		}
		for i := range 5 * maxHandshakes {
			knock(fmt.Sprint("10.0.1.", i%200))
		}
		time.Sleep(10 * strangerInterval)
		synctest.Wait()
		if got := started.Load(); got != 10 {
			t.Errorf("%d handshakes have started, want 10", got)
		}

		dialed, _ := net.Pipe()
		member := n.conns.wrap(pipeConn{dialed, &net.TCPAddr{IP: net.ParseIP("10.0.0.1")}})
		if err := n.conns.establish(member); err != nil {
			t.Fatal(err)
		}
		knock("10.0.0.1")
		synctest.Wait()
		if got := started.Load(); got != 11 {
			t.Error("a member is rate-limited")
		}
	})
}

// A client that is evicted without an answer sees an outage, and may start its work without a permit.
func TestManyClientsAtTheWrongPortAllGetAnAnswer(t *testing.T) {
	for protocol, isAnswered := range map[string]func(net.Conn) bool{
		"Redis": func(c net.Conn) bool {
			_, _ = io.WriteString(c, "*1\r\n$4\r\nPING\r\n")
			reply, _ := io.ReadAll(c)
			return string(reply) == wrongPortReply
		},
		"TLS": func(c net.Conn) bool {
			err := tls.Client(c, &tls.Config{InsecureSkipVerify: true}).Handshake()
			alert, ok := errors.AsType[*net.OpError](err)
			return ok && alert.Op == "remote error"
		},
	} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newPipeListener()
				n := l.serve(t, Config{Security: Security{Secret: ourSecret}})
				defer n.Close()

				const clients = 5 * maxHandshakes
				var answered atomic.Int64
				var wg sync.WaitGroup
				for range clients {
					c := l.connect("10.0.1.1")
					wg.Go(func() {
						defer c.Close()
						if isAnswered(c) {
							answered.Add(1)
						}
					})
				}
				wg.Wait()
				if got := answered.Load(); got != clients {
					t.Errorf("%d clients got an answer, want all %d", got, clients)
				}
			})
		})
	}
}

func TestStrangerCannotWriteLongLogLines(t *testing.T) {
	n := start(t, "n", Config{})
	n.warn("rejected a connection", "10.0.0.1", errors.New(strings.Repeat("x", 100_000)))
	if size := len(n.log.String()); size > 1000 {
		t.Errorf("the log has %d bytes", size)
	}
}
