package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
)

// Security selects how nodes authenticate each other. At most one kind may be set. The zero value means no
// authentication, on loopback only.
type Security struct {
	// CertFile, KeyFile and CAFile are the PEM files for mutual TLS.
	CertFile, KeyFile, CAFile string
	// Secret is the cluster secret, at least 32 characters. White space is significant.
	Secret []byte
	// Plain allows plain, unauthenticated connections beyond loopback.
	Plain bool
}

// credentials provide the TLS configuration for each handshake.
type credentials interface {
	serverConfig() *tls.Config
	clientConfig(host string) *tls.Config
	// name describes the credentials in error messages.
	name() string
}

// Check validates the settings for a node with these addresses (host:port; advertise may be empty). It does not
// resolve names, so localhost is the only name that counts as loopback.
func (s Security) Check(listen, advertise string) error {
	_, err := s.open(listen, advertise, slog.New(slog.DiscardHandler))
	return err
}

// String returns the kind of authentication. It never includes the secret.
func (s Security) String() string {
	switch {
	case s.hasFiles():
		return "mutual TLS"
	case s.Secret != nil:
		return "cluster secret"
	}
	return "plain"
}

func (s Security) hasFiles() bool { return s.CertFile != "" || s.KeyFile != "" || s.CAFile != "" }

// open validates the settings and returns the credentials, or nil for plain connections.
func (s Security) open(listen, advertise string, log *slog.Logger) (credentials, error) {
	host, err := advertisedHost(listen, advertise)
	switch {
	case err != nil:
		return nil, err
	case s.hasFiles() && s.Secret != nil, s.hasFiles() && s.Plain, s.Secret != nil && s.Plain:
		return nil, errors.New("choose one of --peer-cert, --cluster-secret-file and --plain-peers")
	case s.hasFiles():
		return openMutualTLS(s, host, log)
	case s.Secret != nil:
		return deriveKey(s.Secret)
	case s.Plain:
		return nil, nil
	}
	for _, address := range []string{listen, advertise} {
		if address != "" && !isLoopback(address) {
			return nil, needsAuth(address)
		}
	}
	return nil, nil
}

// advertisedHost returns the host at which peers reach this node.
func advertisedHost(listen, advertise string) (string, error) {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("invalid --peer-listen: %w", err)
	}
	if advertise != "" {
		if host, _, err = net.SplitHostPort(advertise); err != nil {
			return "", fmt.Errorf("invalid --peer-advertise: %w", err)
		}
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		return "", fmt.Errorf("peers cannot connect to %q: set --peer-advertise to the address at which they reach this node", host)
	}
	return host, nil
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

var errUnauthenticated = errors.New("remote peers must authenticate")

func needsAuth(address string) error {
	return fmt.Errorf("%w, and %s is not a loopback address; set --cluster-secret-file, or --peer-cert, --peer-key and --peer-ca, "+
		"or turn authentication off with --plain-peers", errUnauthenticated, address)
}
