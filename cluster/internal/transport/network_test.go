package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// kinds are the ways in which two nodes can be secured.
func kinds(t testing.TB) map[string]Security {
	ca := newAuthority(t)
	return map[string]Security{
		"plain":  {},
		"secret": {Secret: ourSecret},
		"files":  ca.issue(t, "127.0.0.1"),
	}
}

func TestHandshakeExchangesIdentities(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})

			c, peer, err := a.Dial(t.Context(), b.Address(), Forward)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			wantEcho(t, c)

			if want := (Peer{"c", "b", b.Address()}); peer != want {
				t.Errorf("dialed: got %v, want %v", peer, want)
			}
			if got, want := <-b.accepted, (Peer{"c", "a", a.Address()}); got != want {
				t.Errorf("accepted: got %v, want %v", got, want)
			}
		})
	}
}

func TestConnectionsAreForgottenWhenTheyClose(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})
			stranger := start(t, "stranger", Config{Security: security})
			for range 3 {
				wantConnect(t, a, b.Address())
				wantDialError(t, a, b.Address()+"0", "port") // no such port
				wantDialError(t, stranger, b.Address(), "no stranger is welcome")
			}
			dialSilent(t, b).Close()

			awaitNoConns(t, a)
			awaitNoConns(t, b)
			awaitNoConns(t, stranger)
		})
	}
}

func TestRejectionCarriesReason(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "stranger", Config{Security: security}), start(t, "b", Config{Security: security})
			for range 5 {
				_, _, err := a.Dial(t.Context(), b.Address(), Forward)
				var rejected *RejectedError
				if !errors.As(err, &rejected) || rejected.Reason != errUnknownNode.Error() {
					t.Fatalf("got %v, want rejected: %v", err, errUnknownNode)
				}
			}
			b.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="no stranger is welcome"`)
			a.log.await(t, `msg="peer rejected this node" address=`+b.Address())
			if got := b.log.Count("\n") + a.log.Count("\n"); got != 2 {
				t.Errorf("got %d lines, want one at each end:\n%s%s", got, a.log, b.log)
			}
		})
	}
}

// Admit may return an error that looks like a disconnect.
func TestAnyAdmitErrorReachesPeer(t *testing.T) {
	a, b := start(t, "a", Config{}), open(t, "b", Config{})
	b.callbacks.Admit = func(Purpose, Peer) error { return fmt.Errorf("ask the leader: %w", net.ErrClosed) }
	b.serve(t)
	wantDialError(t, a, b.Address(), "rejected by peer: ask the leader: use of closed network connection")
}

func TestAnUnknownPurposeIsRefused(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	_, _, err := a.Dial(t.Context(), b.Address(), Raft)
	if want := `rejected by peer: unknown purpose 'r'`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestOtherProtocolVersionIsRejected(t *testing.T) {
	b := start(t, "b", Config{})
	c := dialSilent(t, b)
	fmt.Fprintf(c, "%s\x09f", magic)

	_, err := readHelloReply(strings.NewReader(awaitClose(t, c)))

	if want := "peer speaks version 9 of the protocol, this node version 1"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestTheAddressOfANodeIsWhatItAdvertises(t *testing.T) {
	for _, c := range []struct{ listen, advertise, want string }{
		{"127.0.0.1:0", "", "127.0.0.1:%s"},
		{"localhost:0", "", "localhost:%s"},
		{"127.0.0.1:0", "localhost:7361", "localhost:7361"},
	} {
		n := start(t, "n", Config{Listen: c.listen, Advertise: c.advertise})
		_, port, _ := net.SplitHostPort(n.listener.Addr().String())
		want := strings.ReplaceAll(c.want, "%s", port)
		if got := n.Address(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCloseEndsHandshakesDialsAndHandlers(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := open(t, "a", Config{Security: security}), open(t, "b", Config{Security: security})
			a.timeout, b.timeout = time.Hour, time.Hour
			a.serve(t)
			b.serve(t)
			silent, err := net.Listen("tcp", "127.0.0.1:0") // it accepts and says nothing
			if err != nil {
				t.Fatal(err)
			}
			defer silent.Close()
			failed := make(chan error, 1)
			go func() {
				_, _, err := a.Dial(context.Background(), silent.Addr().String(), Forward)
				failed <- err
			}()
			held, err := silent.Accept() // the dial is under way
			if err != nil {
				t.Fatal(err)
			}
			defer held.Close()
			c, _, err := a.Dial(t.Context(), b.Address(), Forward)
			if err != nil {
				t.Fatal(err)
			}
			stranger := dialSilent(t, b)
			eventually(t, func() bool { b.conns.mu.Lock(); defer b.conns.mu.Unlock(); return len(b.conns.handshakes) == 1 }, func() any { return 0 }, "a handshake")

			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}

			if err := <-failed; !errors.Is(err, net.ErrClosed) {
				t.Errorf("dial: got %v, want %v", err, net.ErrClosed)
			}
			awaitClose(t, stranger)
			if _, err := c.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
				t.Errorf("write: got %v, want %v", err, net.ErrClosed)
			}
			awaitNoConns(t, a)
			awaitNoConns(t, b)
			if got := a.log.String() + b.log.String(); got != "" {
				t.Errorf("got %q, want nothing logged", got)
			}
		})
	}
}

func TestAClosedNetworkOpensNothing(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	for range 2 {
		if err := a.Close(); err != nil {
			t.Errorf("got %v, want it closed", err)
		}
	}
	if _, _, err := a.Dial(t.Context(), b.Address(), Forward); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, want %v", err, net.ErrClosed)
	}
}

// shortTimeout is the time for a handshake where a test has to outlast it. The deadlines of real sockets
// pass in real time.
const shortTimeout = 300 * time.Millisecond

func TestAConnectionOutlivesTheTimeOfAHandshake(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := open(t, "a", Config{Security: security}), open(t, "b", Config{Security: security})
			a.timeout, b.timeout = shortTimeout, shortTimeout
			a.serve(t)
			b.serve(t)
			var c net.Conn
			var err error
			eventually(t, func() bool {
				c, _, err = a.Dial(t.Context(), b.Address(), Forward)
				return err == nil
			}, func() any { return err }, "a connection")
			defer c.Close()
			wantEcho(t, c)
			time.Sleep(2 * shortTimeout)
			wantEcho(t, c)
		})
	}
}

func TestClosingDoesNotWaitForAPeerThatDoesNotRead(t *testing.T) {
	for kind, security := range map[string]Security{"plain": {Plain: true}, "secret": {Secret: ourSecret}} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newPipeListener()
				n := d.serve(t, Config{Security: security})
				c := d.connect("10.0.0.1")
				if n.creds != nil {
					c = tls.Client(c, n.creds.clientConfig("n"))
				}
				if err := writeHello(c, Forward, Peer{Node: "a"}); err != nil {
					t.Fatal(err)
				}
				if _, err := readHelloReply(c); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				began := time.Now()
				if err := n.Close(); err != nil {
					t.Error(err)
				}
				if took := time.Since(began); took != 0 {
					t.Errorf("got %v to close, want it not to wait for the peer", took)
				}
			})
		})
	}
}

func TestClosingWhileManyConnectLeavesNothing(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})
			var work sync.WaitGroup
			for range 20 {
				work.Go(func() {
					for {
						c, _, err := a.Dial(context.Background(), b.Address(), Forward)
						if errors.Is(err, net.ErrClosed) {
							return
						}
						if err == nil {
							c.Close()
						}
					}
				})
			}
			<-b.accepted
			work.Go(func() { b.Close() })
			b.Close()
			a.Close()
			work.Wait()
			awaitNoConns(t, a)
			awaitNoConns(t, b)
		})
	}
}

func TestRejectionDuringStartupIsNotLogged(t *testing.T) {
	a, b := start(t, "early", Config{}), start(t, "b", Config{})

	_, _, err := a.Dial(t.Context(), b.Address(), Forward)

	if rejected, ok := errors.AsType[*RejectedError](err); !ok || rejected.Reason != "starting" {
		t.Fatalf("got %v, want a rejection", err)
	}
	awaitNoConns(t, b)
	if log := a.log.String() + b.log.String(); log != "" {
		t.Errorf("got the log %q, want none", log)
	}
}
