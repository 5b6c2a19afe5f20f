package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// tlsConfigs returns matching configurations for a server and for a client with a certificate.
func tlsConfigs(t testing.TB) (serverConfig, clientConfig *tls.Config) {
	t.Helper()
	ca := testutil.NewAuthority(t)
	files := ca.Issue(t, "semserver")
	mine, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(ca.Certificate)
	return &tls.Config{Certificates: []tls.Certificate{mine}, ClientCAs: trusted},
		&tls.Config{Certificates: []tls.Certificate{mine}, RootCAs: trusted, ServerName: "semserver"}
}

func tlsPort(config *tls.Config) *socket.TLS {
	return socket.NewTLS(func() *tls.Config { return config })
}

func startTLS(t testing.TB, change ...func(*Config)) *testServer {
	t.Helper()
	r := start(t, change...)
	r.listenTLS(t, func(l net.Listener) net.Listener { return l }, func(*tls.Config) {})
	return r
}

// listenTLS adds a TLS listener, which dial uses from now on.
func (r *testServer) listenTLS(t testing.TB, wrap func(net.Listener) net.Listener, change func(*tls.Config)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serverConfig, clientConfig := tlsConfigs(t)
	change(serverConfig)
	r.addr, r.clientTLS = l.Addr().String(), clientConfig
	go r.ServeTLS(wrap(l), func() *tls.Config { return serverConfig })
}

// pipeTLS connects with TLS in memory. It also returns the connection under TLS.
func (r *testServer) pipeTLS(t *testing.T, serverConfig, clientConfig *tls.Config) (*client, net.Conn) {
	clientEnd, serverEnd := net.Pipe()
	go r.admit(socket.New(serverEnd, tlsPort(serverConfig))).serve()
	return newClient(t, tls.Client(clientEnd, clientConfig)), clientEnd
}

func TestWaitingOverTLS(t *testing.T) {
	r, a := holdPermit(t, startTLS(t))
	b := r.dial(t).raw(request("PING") + request("SEM.ACQUIRE k HOLDER b WAIT 60000") + request("ECHO after"))
	b.want("+PONG\r\n")
	r.waitFor(t, "k", 1, 1)
	b.send("SEM.RELEASE k b")
	a.send("SEM.RELEASE k a").want(":1\r\n")
	b.want(grantOf("b", 2) + "$5\r\nafter\r\n:1\r\n")
	b.send("PING").want("+PONG\r\n")
}

func TestPlaintextClientGetsErrorForEveryCommand(t *testing.T) {
	log := &testutil.LogBuffer{}
	r := startTLS(t, withPassword, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	r.clientTLS = nil
	const want = "-DENIED this port requires TLS; enable it in the client, as with semctl --tls or a rediss:// address\r\n"
	c := r.dial(t)
	for _, words := range []string{"HELLO 2", "AUTH sesame", "PING", "SEM.ACQUIRE k CAPACITY 1", "nonsense"} {
		c.send(words).want(want)
	}
	r.dial(t).raw("PING\r\n").want(want)
	c = r.dial(t)
	go c.Write([]byte(request("ECHO", strings.Repeat("x", 1<<20)))) // the server need not read all of it
	if got := c.readToEOF(); got != want {
		t.Errorf("a large command: got %q, want %q", got, want)
	}
	if got := log.Count(`msg="TLS handshake failed"`); got != 3 {
		t.Errorf("got %d lines of log, want 3:\n%s", got, log)
	}
}

func TestPlaintextClientTimesOut(t *testing.T) {
	serverConfig, _ := tlsConfigs(t)
	inBubble(t, func(t *testing.T, r *testServer) {
		clientEnd, serverEnd := net.Pipe()
		go r.admit(socket.New(serverEnd, tlsPort(serverConfig))).serve()
		started := time.Now()
		newClient(t, clientEnd).noTimeout().raw("PING\r\n").readToEOF()
		if took := time.Since(started); took != plaintextTimeout {
			t.Errorf("closed after %v, want %v", took, plaintextTimeout)
		}
	}, func(c *Config) { c.HandshakeTimeout = 0 })
}

func TestPlaintextClientIsDelayedLikeOneWithoutALogin(t *testing.T) {
	serverConfig, _ := tlsConfigs(t)
	inBubble(t, func(t *testing.T, r *testServer) {
		clientEnd, serverEnd := net.Pipe()
		go r.admit(socket.New(serverEnd, tlsPort(serverConfig))).serve()
		go clientEnd.Write([]byte(strings.Repeat("x\n\n", 1000)))

		// The blank lines count as commands, but get no reply.
		commands := freeCommands + int(plaintextTimeout/session.WrongPasswordDelay)
		if got := strings.Count(newClient(t, clientEnd).noTimeout().readToEOF(), "-DENIED"); got != commands/2 {
			t.Errorf("got %d replies, want %d", got, commands/2)
		}
	})
}

func TestShutdownDuringHandshakes(t *testing.T) {
	r := startTLS(t)
	clientTLS := r.clientTLS
	for i := range 200 {
		r.clientTLS = nil
		if i%2 == 0 {
			r.clientTLS = clientTLS
		}
		c := r.dial(t)
		go c.Write([]byte("PING\r\n")) // the server may be gone by then
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := r.Shutdown(ctx); err != nil {
		t.Errorf("Shutdown: %v", err)
	}
}

func TestTLSClientOnPlaintextPort(t *testing.T) {
	_, clientTLS := tlsConfigs(t)
	plain := start(t)
	c, err := net.Dial("tcp", plain.addr)
	if err != nil {
		t.Fatal(err)
	}
	if err := tls.Client(newClient(t, c), clientTLS).Handshake(); err == nil || !strings.Contains(err.Error(), "does not look like a TLS handshake") {
		t.Errorf("got %v, want a record header error", err)
	}
	c, err = net.Dial("tcp", plain.addr)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := newClient(t, c).raw("\x16\x03\x01").readToEOF(), "-ERR Protocol error: this port does not use TLS\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClientCertificateSatisfiesProtectedMode(t *testing.T) {
	remote := func(l net.Listener) net.Listener { return remoteListener{l} }
	r := start(t)
	r.listenTLS(t, remote, func(*tls.Config) {})
	if output := r.dial(t).readToEOF(); !strings.HasPrefix(output, "-DENIED semserver is running in protected mode") {
		t.Errorf("without: got %q, want protected mode", output)
	}

	r.listenTLS(t, remote, func(c *tls.Config) { c.ClientAuth = tls.RequireAndVerifyClientCert })
	r.dial(t).send("PING").want("+PONG\r\n")

	r.clientTLS.Certificates = nil
	c := r.dial(t)
	if _, err := c.Write([]byte(request("PING"))); err == nil {
		_, err = c.Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "certificate required") {
			t.Errorf("without a certificate: got %v, want a certificate error", err)
		}
	}
	testutil.Until(t, "it is counted", func() bool { return r.metrics.failedHandshakes.Load() == 1 })
}

// A client cannot decrypt a partial record.
func TestGrantInPartialRecordIsRevoked(t *testing.T) {
	r := start(t)
	serverConfig, clientConfig := tlsConfigs(t)
	serverConfig.SessionTicketsDisabled = true
	r.dial(t).send("SEM.CREATE k 5").want("+OK\r\n")
	b, raw := r.pipeTLS(t, serverConfig, clientConfig)
	b.send("PING").want("+PONG\r\n")
	b.send("SEM.ACQUIRE k HOLDER b")
	if n, err := raw.Read(make([]byte, 20)); n != 20 || err != nil {
		t.Fatalf("got %d bytes, %v, want the first 20 of the record", n, err)
	}

	raw.Close()

	r.waitFor(t, "k", 0, 0)
	if got, want := r.fake.revoked, []string{"b"}; !slices.Equal(got, want) {
		t.Errorf("revoked %v, want %v", got, want)
	}
}

func TestTLSHandshakeTimeout(t *testing.T) {
	serverConfig, _ := tlsConfigs(t)
	for name, drip := range map[string]string{"silence": "", "drops": "\x16\x03\x01\x02\x00\x01\x00"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *testServer) {
				clientEnd, serverEnd := net.Pipe()
				go r.admit(socket.New(serverEnd, tlsPort(serverConfig))).serve()
				started := time.Now()
				for i := range drip {
					time.Sleep(time.Second)
					clientEnd.Write([]byte(drip[i : i+1]))
				}
				newClient(t, clientEnd).noTimeout().readToEOF()
				if took := time.Since(started); took != 10*time.Second {
					t.Errorf("closed after %v, want 10s", took)
				}
			}, func(c *Config) { c.HandshakeTimeout = 10 * time.Second })
		})
	}
}
