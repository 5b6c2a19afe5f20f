package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/wakeup"
)

func TestLoginPrecedence(t *testing.T) {
	t.Setenv("SEMSERVER_ADDR", "from-env,redis://url:1@other")
	t.Setenv("SEMSERVER_USER", "env")
	t.Setenv("SEMSERVER_PASSWORD", "2")
	t.Setenv("SEMSERVER_PASSWORD_FILE", "")
	for want, config := range map[string]Config{
		"[env:2@from-env:7360 url:1@other:7360]":    {},
		"[config:3@from-env:7360 url:1@other:7360]": {Username: "config", Password: "3"},
		"[:3@given:7360]":                           {Addrs: []string{"given"}, Password: "3"},
	} {
		servers, err := newServers(config)
		wantErr(t, err, nil)
		var got []string
		for _, s := range servers {
			got = append(got, s.dialer.Username+":"+s.dialer.Password+"@"+s.addr)
		}
		wantEqual(t, "servers", fmt.Sprint(got), want)
	}
}

func TestResolveStartsAfterFailedAddress(t *testing.T) {
	s := &server{addr: "sem:1", lookup: func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("::2"), netip.MustParseAddr("::ffff:10.0.0.3")}, nil
	}}
	for failed, want := range map[string]string{
		"10.0.0.1:1": "[[::2]:1 10.0.0.3:1 10.0.0.1:1]",
		"10.0.0.3:1": "[10.0.0.1:1 [::2]:1 10.0.0.3:1]",
		"10.0.0.9:1": "[10.0.0.1:1 [::2]:1 10.0.0.3:1]",
	} {
		s.lastFailed.Store(&failed)
		targets, err := s.resolve(t.Context())
		wantErr(t, err, nil)
		wantEqual(t, "after "+failed, fmt.Sprint(targets), want)
	}
}

// timeToResolve repeats attempts until a name resolves. The first lookup takes the time first, and all others take later.
func timeToResolve(t *testing.T, first, later time.Duration) (elapsed time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		var count atomic.Int32
		s := &server{addr: "sem:1", lookup: func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
			delay := later
			if count.Add(1) == 1 {
				delay = first
			}
			wakeup.Sleep(ctx, delay, nil)
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, ctx.Err()
		}}

		// The test fails if a lookup is still running after this context has ended.
		ctx := t.Context()
		start := time.Now()
		for range 10 {
			if _, err := s.resolve(ctx); err == nil {
				elapsed = time.Since(start)
				return
			}
		}
		t.Fatal("the name did not resolve")
	})
	return elapsed
}

func TestSlowLookupServesALaterAttempt(t *testing.T) {
	wantEqual(t, "time", timeToResolve(t, 5*time.Second, 5*time.Second), 5*time.Second)
}

func TestLostLookupDelaysOnlyOneAttempt(t *testing.T) {
	wantEqual(t, "time", timeToResolve(t, time.Hour, 0), resp.DialTimeout)
}

func TestRunningOutOfFileDescriptorsIsRetriedButIsNoOutage(t *testing.T) {
	err := classifyError(&net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("socket", syscall.EMFILE)})
	wantEqual(t, "rejection", isRejection(err), false)
	wantEqual(t, "fails open", mayFailOpen(wrapAll(ErrUnavailable, []error{io.EOF, err})), false)
}

func TestResolveKeepsZoneOfLinkLocalAddress(t *testing.T) {
	servers, err := newServers(Config{Addrs: []string{"[fe80::1%eth0]:7360"}})
	wantErr(t, err, nil)
	targets, err := servers[0].resolve(t.Context())
	wantErr(t, err, nil)
	wantEqual(t, "targets", fmt.Sprint(targets), "[[fe80::1%eth0]:7360]")
}

// handshakeError serves one connection and returns the error that a TLS client gets.
func handshakeError(t *testing.T, serve func(net.Conn), config *tls.Config) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	wantErr(t, err, nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c, err := l.Accept(); err == nil {
			serve(c)
			c.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	defer func() { <-done }()
	defer l.Close()
	_, err = resp.Dialer{TLS: config}.Dial(t.Context(), l.Addr().String())
	return classifyError(err)
}

func TestTLSFailureIsARejection(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate, which is good for 127.0.0.1
	defer web.Close()
	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	trusting := &tls.Config{RootCAs: roots}
	withTLS := func(config *tls.Config) func(net.Conn) {
		config.Certificates = web.TLS.Certificates
		return func(c net.Conn) { tls.Server(c, config).Handshake() }
	}
	for _, c := range []struct {
		name     string
		serve    func(net.Conn)
		client   *tls.Config
		rejected bool
	}{
		{"the server asks for a certificate", withTLS(&tls.Config{ClientAuth: tls.RequireAnyClientCert}), trusting, true},
		{"the same with TLS 1.2", withTLS(&tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}), trusting, true},
		{"no version in common", withTLS(&tls.Config{MaxVersion: tls.VersionTLS12}), &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}, true},
		{"an unknown authority", withTLS(&tls.Config{}), &tls.Config{RootCAs: x509.NewCertPool()}, true},
		{"another name", withTLS(&tls.Config{}), &tls.Config{RootCAs: roots, ServerName: "other.example"}, true},
		{"an expired certificate", withTLS(&tls.Config{}), &tls.Config{RootCAs: roots, Time: func() time.Time { return web.Certificate().NotAfter.Add(time.Hour) }}, true},
		{"an internal error", func(c net.Conn) { tls.Server(c, &tls.Config{}).Handshake() }, trusting, true},
		{"no TLS", func(c net.Conn) { io.WriteString(c, "-ERR what is this?\r\n") }, trusting, true},
		{"a balancer without servers", func(net.Conn) {}, trusting, false},
	} {
		err := handshakeError(t, c.serve, c.client)
		wantEqual(t, fmt.Sprintf("%s: isRejection(%v)", c.name, err), isRejection(err), c.rejected)
	}
}

func TestUnusableCAFileIsInvalid(t *testing.T) {
	for _, path := range []string{"missing.pem", "address_test.go"} {
		_, err := New(Config{CAFile: path})
		wantErr(t, err, ErrInvalid)
	}
}
