package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/filewatch"
)

// mutualTLS authenticates peers by certificate. The files are reloaded when they change. To rotate the CA, put
// both the old and the new one into the CA file for a while.
type mutualTLS struct {
	*filewatch.Certificate
	files Security
	host  string // advertised host, which the certificate must name

	// expiry is when peers will stop accepting the certificate in use. The method check sets it.
	expiry atomic.Pointer[time.Time]
}

func openMutualTLS(s Security, host string, log *slog.Logger) (*mutualTLS, error) {
	if s.CertFile == "" || s.KeyFile == "" || s.CAFile == "" {
		return nil, errors.New("--peer-cert, --peer-key and --peer-ca must be set together")
	}

	m := &mutualTLS{files: s, host: withoutZone(host)}
	files := filewatch.CertFiles{Certificate: s.CertFile, Key: s.KeyFile, CA: s.CAFile}
	certificate, err := filewatch.OpenCertificate(files, filewatch.CertOptions{Purpose: "peers", Check: m.check, Logger: log})
	if err != nil {
		return nil, err
	}
	m.Certificate = certificate
	return m, m.check(m.Current())
}

// check returns an error if peers with the same CA would reject this node's certificate. Otherwise it updates m.expiry.
func (m *mutualTLS) check(bundle *filewatch.Bundle) error {
	chains, err := verifyOwnCertificate(bundle, m.host)
	if err != nil {
		return fmt.Errorf("peers would not accept the certificate %s: %w", m.files.CertFile, err)
	}
	m.expiry.Store(new(expiryOf(chains)))
	return nil
}

// expiryOf returns when the longest-lived chain expires. A chain expires as soon as any of its certificates
// does, including a CA's.
func expiryOf(chains [][]*x509.Certificate) time.Time {
	var last time.Time
	for _, chain := range chains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(last) {
			last = first.NotAfter
		}
	}
	return last
}

// verifyOwnCertificate checks the certificate as peers will, for both server and client use.
func verifyOwnCertificate(bundle *filewatch.Bundle, host string) (chains [][]*x509.Certificate, err error) {
	intermediates := x509.NewCertPool()
	for _, der := range bundle.Certificate.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		chains, err = bundle.Certificate.Leaf.Verify(x509.VerifyOptions{
			Roots:         bundle.CAs,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return nil, err
		}
	}
	return chains, bundle.Certificate.Leaf.VerifyHostname(host)
}

func (m *mutualTLS) serverConfig() *tls.Config {
	bundle := m.Current()
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{peerProtocol},
		Certificates:           []tls.Certificate{bundle.Certificate},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              bundle.CAs,
		SessionTicketsDisabled: true,
	}
}

func (m *mutualTLS) clientConfig(host string) *tls.Config {
	bundle := m.Current()
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{peerProtocol},
		// Send the certificate even if the peer will reject it, so that the peer's log names the real problem.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &bundle.Certificate, nil },
		RootCAs:              bundle.CAs,
		ServerName:           withoutZone(host),
	}
}

func (m *mutualTLS) name() string { return "certificate" }

// withoutZone removes the zone of an IPv6 address, which certificates do not contain.
func withoutZone(host string) string {
	address, _, _ := strings.Cut(host, "%")
	return address
}
