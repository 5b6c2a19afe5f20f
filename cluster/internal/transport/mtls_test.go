package transport

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// The certificates of this authority are fine at start; each test then spoils one side.
func TestCertificatesOfAnotherAuthorityAreNotTrusted(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	a := start(t, "a", Config{Security: ours.issue(t, "127.0.0.1")})
	b := start(t, "b", Config{Security: theirs.issue(t, "127.0.0.1")})

	wantDialError(t, a, b.Address(), "peer has an untrusted certificate")
	wantDialError(t, b, a.Address(), "peer has an untrusted certificate")

	a.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="peer does not accept our certificate`)
	if len(a.accepted)+len(b.accepted) != 0 {
		t.Error("got a connection, want none to reach its handler")
	}
}

// The dialer trusts both CAs, so that any rejection comes from the listener.
func TestServerVerifiesClientCertificate(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	n := start(t, "n", Config{Security: ours.issue(t, "127.0.0.1")})
	guest := theirs.issue(t, "127.0.0.1")
	trust(t, guest, ours)
	a := start(t, "a", Config{Security: guest})

	wantDialError(t, a, n.Address(), "peer does not accept our certificate")
	n.log.await(t, `msg="rejected a connection" address=127.0.0.1 error="peer has an untrusted certificate`)

	c := tls.Client(dialSilent(t, n), intruderConfig())
	_ = writeHello(c, Forward, Peer{Node: "eve"})
	if _, err := readHelloReply(c); err == nil || len(n.accepted) != 0 {
		t.Errorf("without a certificate: got %v and %d connections, want an error and none", err, len(n.accepted))
	}
}

// expiredCert presents a certificate that expired while the node was running.
type expiredCert struct {
	*mutualTLS
	pair tls.Certificate
}

func (o expiredCert) serverConfig() *tls.Config {
	c := o.mutualTLS.serverConfig()
	c.Certificates = []tls.Certificate{o.pair}
	return c
}

func (o expiredCert) clientConfig(host string) *tls.Config {
	c := o.mutualTLS.clientConfig(host)
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &o.pair, nil }
	return c
}

func TestAnExpiredCertificateIsNotTrusted(t *testing.T) {
	ca := newAuthority(t)
	a, b := open(t, "a", Config{Security: ca.issue(t, "127.0.0.1")}), start(t, "b", Config{Security: ca.issue(t, "127.0.0.1")})
	a.creds = expiredCert{a.creds.(*mutualTLS), loadPair(t, ca.issueAs(t, t.TempDir(), testutil.Expired, "127.0.0.1"))[0]}
	a.serve(t)

	wantDialError(t, a, b.Address(), "peer does not accept our certificate")
	wantDialError(t, b, a.Address(), "expired")

	b.log.await(t, "expired")
}

func TestACertificateIsForTheHostThatWasDialed(t *testing.T) {
	ca := newAuthority(t)
	a := start(t, "a", Config{Security: ca.issue(t, "127.0.0.1")})
	b := start(t, "b", Config{Security: ca.issue(t, "node1", "127.0.0.1"), Advertise: "node1:7361"})
	c := start(t, "c", Config{Security: ca.issue(t, "localhost"), Advertise: "localhost:7361"})
	at := func(host string, n *node) string {
		return strings.Replace(n.listener.Addr().String(), "127.0.0.1", host, 1)
	}

	wantConnect(t, a, at("127.0.0.1", b))
	wantDialError(t, a, at("localhost", b), "peer has a certificate for another host")
	wantConnect(t, a, at("localhost", c))
	wantDialError(t, a, at("127.0.0.1", c), "peer has a certificate for another host")
}

// reload polls the files until a change takes effect.
func (n *node) reload() {
	n.creds.(*mutualTLS).Poll()
	n.creds.(*mutualTLS).Poll()
}

func TestCertificatesAreReloaded(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	mine := ours.issue(t, "127.0.0.1")
	a, b := start(t, "a", Config{Security: mine}), start(t, "b", Config{Security: theirs.issue(t, "127.0.0.1")})
	wantDialError(t, a, b.Address(), "untrusted")

	theirs.issueAs(t, filepath.Dir(mine.CertFile), func(*x509.Certificate) {}, "127.0.0.1")
	a.reload()

	wantConnect(t, a, b.Address())
	wantConnect(t, b, a.Address())
	a.log.await(t, `msg="certificate for peers reloaded"`)
}

func TestCertificateExpiryIsThatOfTheChainInUse(t *testing.T) {
	ca := newAuthority(t)
	mine := ca.issue(t, "127.0.0.1")
	a := start(t, "a", Config{Security: mine})
	caExpiry := ca.Certificate.NotAfter
	earlier := caExpiry.Add(-time.Minute)

	for _, step := range []struct {
		name, host     string
		notAfter, want time.Time
	}{
		{"the certificate expires first", "127.0.0.1", earlier, earlier},
		{"the new certificate is rejected", "node2", caExpiry, earlier},
		{"the CA expires first", "127.0.0.1", caExpiry.Add(time.Hour), caExpiry},
	} {
		ca.issueAs(t, filepath.Dir(mine.CertFile), func(c *x509.Certificate) { c.NotAfter = step.notAfter }, step.host)
		a.ReloadCertificate()
		if got := a.CertificateExpiry(); !got.Equal(step.want) {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}

func TestOpenConnectionsOutliveACertificate(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	mine := ours.issue(t, "127.0.0.1")
	a, b := start(t, "a", Config{Security: mine}), start(t, "b", Config{Security: ours.issue(t, "127.0.0.1")})
	c, _, err := a.Dial(t.Context(), b.Address(), Forward)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	theirs.issueAs(t, filepath.Dir(mine.CertFile), func(*x509.Certificate) {}, "127.0.0.1")
	a.reload()

	wantDialError(t, a, b.Address(), "untrusted")
	wantEcho(t, c)
}

func TestInvalidCertificatesAreNotReloaded(t *testing.T) {
	ca := newAuthority(t)
	for name, spoil := range map[string]func(Security){
		"expired":      func(s Security) { ca.issueAs(t, filepath.Dir(s.CertFile), testutil.Expired, "127.0.0.1") },
		"another host": func(s Security) { ca.issueAs(t, filepath.Dir(s.CertFile), func(*x509.Certificate) {}, "node2") },
		"another CA":   func(s Security) { testutil.WritePEM(t, s.CAFile, "CERTIFICATE", newAuthority(t).Certificate.Raw) },
	} {
		t.Run(name, func(t *testing.T) {
			mine := ca.issue(t, "127.0.0.1")
			a, b := start(t, "a", Config{Security: mine}), start(t, "b", Config{Security: ca.issue(t, "127.0.0.1")})

			spoil(mine)
			a.reload()

			wantConnect(t, a, b.Address())
			wantConnect(t, b, a.Address())
			a.log.await(t, `msg="certificate for peers not reloaded; keeping the previous one"`)
		})
	}
}
