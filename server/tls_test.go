package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

// pair returns the configuration of a server and that of its clients, who have a certificate as well.
func pair(t testing.TB) (serving, dialing *tls.Config) {
	t.Helper()
	ca := testutil.NewAuthority(t)
	papers := ca.Issue(t, "semserver")
	mine, err := tls.LoadX509KeyPair(papers.Certificate, papers.Key)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(ca.Certificate)
	return &tls.Config{Certificates: []tls.Certificate{mine}, ClientCAs: trusted},
		&tls.Config{Certificates: []tls.Certificate{mine}, RootCAs: trusted, ServerName: "semserver"}
}

// startTLS is start for clients that speak TLS.
func startTLS(t testing.TB, change ...func(*Config)) *rig {
	t.Helper()
	r := start(t, change...)
	r.overTLS(t, func(l net.Listener) net.Listener { return l }, func(*tls.Config) {})
	return r
}

// overTLS has clients speak TLS from now on, on a listener that is wrapped, with a configuration that is changed.
func (r *rig) overTLS(t testing.TB, wrap func(net.Listener) net.Listener, change func(*tls.Config)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serving, dialing := pair(t)
	change(serving)
	r.addr, r.trust = l.Addr().String(), dialing
	go r.ServeTLS(wrap(l), func() *tls.Config { return serving })
}

func TestWaitingOverTLS(t *testing.T) {
	r, a := fill(t, startTLS(t))
	b := r.dial(t).raw(request("PING") + request("SEM.ACQUIRE k HOLDER b WAIT 60000") + request("ECHO after"))
	b.want("+PONG\r\n")
	r.waits(t, "k", 1, 1)
	b.send("SEM.RELEASE k b")
	a.send("SEM.RELEASE k a").want(":1\r\n")
	b.want(grantOf("b", 2) + "$5\r\nafter\r\n:1\r\n")
	b.send("PING").want("+PONG\r\n")
}

// Some clients hide what their greeting is answered, so every command is.
func TestWhoSpeaksWithoutTLSIsToldSo(t *testing.T) {
	log := &testutil.LogBuffer{}
	r := startTLS(t, secret, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	r.trust = nil
	const told = "-ERR this port speaks TLS: connect by TLS, as redis-cli --tls does\r\n"
	c := r.dial(t)
	for _, words := range []string{"HELLO 2", "AUTH sesame", "PING", "SEM.ACQUIRE k CAPACITY 1", "nonsense"} {
		c.send(words).want(told)
	}
	r.dial(t).raw("PING\r\n").want(told)
	c = r.dial(t)
	go c.Write([]byte(request("ECHO", strings.Repeat("x", 1<<20)))) // the server need not read all of it
	if got := c.ended(); got != told {
		t.Errorf("a large command: got %q, want %q", got, told)
	}
	if got := log.Count(`msg="TLS handshake failed"`); got != 3 {
		t.Errorf("got %d lines of log, want 3:\n%s", got, log)
	}
}

// Others look at a connection while it finds out what its client speaks.
func TestShutdownWhileClientsSayWhatTheySpeak(t *testing.T) {
	r := startTLS(t)
	trust := r.trust
	for i := range 200 {
		r.trust = nil
		if i%2 == 0 {
			r.trust = trust
		}
		c := r.dial(t)
		go c.Write([]byte("PING\r\n")) // the server may be gone by then
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := r.Shutdown(ctx); err != nil {
		t.Errorf("Shutdown: %v", err)
	}
}

func TestWhoSpeaksWithoutTLSIsNotKept(t *testing.T) {
	serving, _ := pair(t)
	inBubble(t, func(t *testing.T, r *rig) {
		here, there := net.Pipe()
		c := r.newConn(there)
		c.encrypt(serving)
		go r.serveOne(c)
		began := time.Now()
		newClient(t, here).patient().raw("PING\r\n").ended()
		if took := time.Since(began); took != strayPatience {
			t.Errorf("closed after %v, want %v", took, strayPatience)
		}
	}, func(c *Config) { c.HandshakeTimeout = 0 })
}

func TestWhoSpeaksTLSToAPortWithoutIsRefusedAtOnce(t *testing.T) {
	_, trust := pair(t)
	plain := start(t)
	c, err := net.Dial("tcp", plain.addr)
	if err != nil {
		t.Fatal(err)
	}
	if err := tls.Client(newClient(t, c), trust).Handshake(); err == nil || !strings.Contains(err.Error(), "does not look like a TLS handshake") {
		t.Errorf("TLS without: got %v, want another language", err)
	}
	c, err = net.Dial("tcp", plain.addr)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := newClient(t, c).raw("\x16\x03\x01").ended(), "-ERR Protocol error: this port speaks without TLS\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARequiredCertificateCountsAsAuthentication(t *testing.T) {
	far := func(l net.Listener) net.Listener { return foreigners{l} }
	r := start(t)
	r.overTLS(t, far, func(*tls.Config) {})
	if said := r.dial(t).ended(); !strings.HasPrefix(said, "-DENIED semserver is running in protected mode") {
		t.Errorf("without: got %q, want protected mode", said)
	}

	r.overTLS(t, far, func(c *tls.Config) { c.ClientAuth = tls.RequireAndVerifyClientCert })
	r.dial(t).send("PING").want("+PONG\r\n")

	r.trust.Certificates = nil
	c := r.dial(t)
	if _, err := c.Write([]byte(request("PING"))); err == nil {
		_, err = c.Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "certificate required") {
			t.Errorf("without a certificate: got %v, want to be told that it is required", err)
		}
	}
	testutil.Until(t, "it is counted", func() bool { return value(r.metrics.handshakes) == 1 })
}

func TestEachConnectionHasTheConfigurationOfItsTime(t *testing.T) {
	r := start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	old, trustOld := pair(t)
	renewed, trustRenewed := pair(t)
	var current atomic.Pointer[tls.Config]
	current.Store(old)
	go r.ServeTLS(l, current.Load)
	r.addr, r.trust = l.Addr().String(), trustOld
	a := r.dial(t).send("PING").want("+PONG\r\n")

	current.Store(renewed)

	r.trust = trustRenewed
	r.dial(t).send("PING").want("+PONG\r\n")
	a.send("PING").want("+PONG\r\n")
}

// securely connects by TLS over a pipe, of which the test has the raw end as well.
func (r *rig) securely(t *testing.T, serving, dialing *tls.Config) (*client, net.Conn) {
	here, there := net.Pipe()
	c := r.newConn(there)
	c.encrypt(serving)
	go r.serveOne(c)
	return newClient(t, tls.Client(here, dialing)), here
}

// limited knows by when writes must have ended.
type limited struct {
	net.Conn
	by atomic.Pointer[time.Time]
}

func (l *limited) SetWriteDeadline(t time.Time) error {
	l.by.Store(&t)
	return l.Conn.SetWriteDeadline(t)
}

// TLS answers some messages by itself, such as a change of keys. The time for a write of long ago must not count for that.
func TestTLSHasTimeToAnswerAfterALongSilence(t *testing.T) {
	serving, dialing := pair(t)
	issued := time.Now() // not within the bubble, which is in the year 2000
	dialing.Time = func() time.Time { return issued }
	inBubble(t, func(t *testing.T, r *rig) {
		here, there := net.Pipe()
		watched := &limited{Conn: there}
		c := r.newConn(watched)
		c.encrypt(serving)
		go r.serveOne(c)
		newClient(t, tls.Client(here, dialing)).patient().send("PING").want("+PONG\r\n")
		time.Sleep(time.Hour)

		here.Write([]byte{0x17, 3, 3}) // the beginning of a record
		synctest.Wait()

		if left := time.Until(*watched.by.Load()); left != r.cfg.WriteTimeout {
			t.Errorf("%v are left to answer, want %v", left, r.cfg.WriteTimeout)
		}
	})
}

// A part of a record cannot be read: a grant in it was never told.
func TestGrantInAnUnfinishedRecordIsGivenBack(t *testing.T) {
	r := start(t)
	serving, dialing := pair(t)
	serving.SessionTicketsDisabled = true
	r.dial(t).send("SEM.CREATE k 5").want("+OK\r\n")
	b, raw := r.securely(t, serving, dialing)
	b.send("PING").want("+PONG\r\n")
	b.send("SEM.ACQUIRE k HOLDER b")
	if n, err := raw.Read(make([]byte, 20)); n != 20 || err != nil {
		t.Fatalf("got %d bytes, %v, want the first 20 of the record", n, err)
	}

	raw.Close()

	r.waits(t, "k", 0, 0)
	if got, want := r.fake.givenBack, []string{"b"}; !slices.Equal(got, want) {
		t.Errorf("given back %v, want %v", got, want)
	}
}

func TestHandshakeOfTLSMustEndInTime(t *testing.T) {
	serving, _ := pair(t)
	for name, drip := range map[string]string{"silence": "", "drops": "\x16\x03\x01\x02\x00\x01\x00"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				here, there := net.Pipe()
				c := r.newConn(there)
				c.encrypt(serving)
				go r.serveOne(c)
				began := time.Now()
				for i := range drip {
					time.Sleep(time.Second)
					here.Write([]byte(drip[i : i+1]))
				}
				newClient(t, here).patient().ended()
				if took := time.Since(began); took != 10*time.Second {
					t.Errorf("closed after %v, want 10s", took)
				}
			}, func(c *Config) { c.HandshakeTimeout = 10 * time.Second })
		})
	}
}

// A client could announce a certificate of 256 KiB and never finish it.
func TestHandshakeOfTLSIsBounded(t *testing.T) {
	serving, _ := pair(t)
	inBubble(t, func(t *testing.T, r *rig) {
		here, there := net.Pipe()
		c := r.newConn(there)
		c.encrypt(serving)
		go r.serveOne(c)
		record := append([]byte{0x16, 3, 1, 0x40, 0}, bytes.Repeat([]byte{0}, 0x4000)...)
		copy(record[5:], []byte{1, 0, 0xff, 0xff}) // a greeting of 64 KiB
		sent := 0
		for range 10 {
			n, err := here.Write(record)
			sent += n
			if err != nil {
				break
			}
		}
		if sent != maxHandshake {
			t.Errorf("the server took %d bytes, want %d", sent, maxHandshake)
		}
		here.Close()
	})
}

// A flood of connections that never finish their handshake keeps nobody out, and takes no more places than there are.
func TestSilentNewcomersGiveWay(t *testing.T) {
	serving, dialing := pair(t)
	issued := time.Now() // not within the bubble, which is in the year 2000
	dialing.Time = func() time.Time { return issued }
	inBubble(t, func(t *testing.T, r *rig) {
		join := func(encrypted bool) (*client, bool) {
			here, there := net.Pipe()
			c := r.newConn(there)
			if encrypted {
				c.encrypt(serving)
			}
			if r.admit(c) != nil {
				return nil, false
			}
			go r.serve(c)
			return newClient(t, here).patient(), true
		}
		settled, _ := join(false)
		settled.send("PING").want("+PONG\r\n")
		for i := range 4 {
			join(i%2 == 0)
		}
		if _, ok := join(true); ok {
			t.Error("got a place at once, want newcomers to have a second")
		}

		time.Sleep(newcomerGrace)
		for range 100 {
			join(true)
		}
		synctest.Wait()
		if got := len(r.clients()); got != 5 {
			t.Errorf("got %d connections, want 5", got)
		}

		time.Sleep(newcomerGrace)
		here, ok := join(true)
		if !ok {
			t.Fatal("got no place, want that of a newcomer")
		}
		over := newClient(t, tls.Client(here.Conn, dialing)).patient()
		over.send("PING").want("+PONG\r\n")
		settled.send("PING").want("+PONG\r\n")
	}, func(c *Config) { c.MaxClients = 5 })
}
