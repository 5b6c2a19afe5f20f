package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/semserver/semserver/internal/filewatch"
)

// mutualTLS authenticates peers by certificate. The files are reloaded when they change. To rotate the CA, put
// both the old and the new one into the CA file for a while.
type mutualTLS struct {
	*filewatch.Certificate
	files Security
	host  string // advertised host, which the certificate must name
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

// check returns an error if peers with the same CA would reject this node's certificate.
func (m *mutualTLS) check(bundle *filewatch.Bundle) error {
	if err := verifyOwnCertificate(bundle, m.host); err != nil {
		return fmt.Errorf("peers would not accept the certificate %s: %w", m.files.CertFile, err)
	}
	return nil
}

// verifyOwnCertificate checks the certificate as peers will, for both server and client use.
func verifyOwnCertificate(bundle *filewatch.Bundle, host string) error {
	intermediates := x509.NewCertPool()
	for _, der := range bundle.Certificate.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := bundle.Certificate.Leaf.Verify(x509.VerifyOptions{
			Roots:         bundle.CAs,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return err
		}
	}
	return bundle.Certificate.Leaf.VerifyHostname(host)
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
