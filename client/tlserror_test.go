package client

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"testing"
)

// handshakeError serves one connection and returns the error that a TLS client gets.
func handshakeError(t *testing.T, serve func(net.Conn), cfg *tls.Config) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c, err := l.Accept(); err == nil {
			serve(c)
			_ = c.Close()
		}
	}()
	defer func() { <-done }()
	defer l.Close()
	c, err := tls.Dial("tcp", l.Addr().String(), cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = io.ReadAll(c)
	return err
}

func TestIsTLSRejection(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate, which is good for 127.0.0.1
	defer web.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(web.Certificate())
	withTLS := func(change func(*tls.Config)) func(net.Conn) {
		cfg := &tls.Config{Certificates: web.TLS.Certificates}
		change(cfg)
		return func(c net.Conn) { _ = tls.Server(c, cfg).Handshake() }
	}
	for _, c := range []struct {
		name     string
		serve    func(net.Conn)
		client   *tls.Config
		rejected bool
	}{
		{"the server asks for a certificate", withTLS(func(c *tls.Config) { c.ClientAuth = tls.RequireAnyClientCert }), &tls.Config{RootCAs: trusted}, true},
		{"the same with TLS 1.2", withTLS(func(c *tls.Config) { c.ClientAuth, c.MaxVersion = tls.RequireAnyClientCert, tls.VersionTLS12 }), &tls.Config{RootCAs: trusted}, true},
		{"no version in common", withTLS(func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }), &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS13}, true},
		{"an unknown authority", withTLS(func(*tls.Config) {}), &tls.Config{RootCAs: x509.NewCertPool()}, true},
		{"another name", withTLS(func(*tls.Config) {}), &tls.Config{RootCAs: trusted, ServerName: "other.example"}, true},
		{"no TLS", func(c net.Conn) { _, _ = io.WriteString(c, "-ERR what is this?\r\n"); _, _ = c.Read(make([]byte, 1)) }, &tls.Config{RootCAs: trusted}, true},
		{"hung up", func(net.Conn) {}, &tls.Config{RootCAs: trusted}, false},
	} {
		err := handshakeError(t, c.serve, c.client)
		if err == nil || isTLSRejection(err) != c.rejected {
			t.Errorf("%s: %v: got rejected %t, want %t", c.name, err, isTLSRejection(err), c.rejected)
		}
	}
	if _, err := net.Dial("tcp", "127.0.0.1:1"); isTLSRejection(err) {
		t.Errorf("%v counts as rejected by TLS", err)
	}
}
