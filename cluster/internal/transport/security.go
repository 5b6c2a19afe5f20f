package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
)

// Security selects how nodes authenticate each other. Set at most one of the PEM files, Secret and Plain. The zero
// value means no authentication, and allows only loopback addresses.
type Security struct {
	// CertFile, KeyFile and CAFile are the PEM files for mutual TLS.
	CertFile, KeyFile, CAFile string
	// Secret is the cluster secret, at least 32 characters. White space is significant.
	Secret []byte
	// Plain turns TLS and authentication off, even for peers on other machines.
	Plain bool
}

// peerProtocol is the application protocol (ALPN) that peers offer. It tells them from other TLS clients.
const peerProtocol = "semserver-peer"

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
	_, err := s.loadCredentials(listen, advertise, slog.New(slog.DiscardHandler))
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

// loopbackOnly reports whether s is the zero value, with which all peers must be on this machine.
func (s Security) loopbackOnly() bool { return s.countSelected() == 0 }

// countSelected returns how many of mutual TLS, Secret and Plain are set.
func (s Security) countSelected() int {
	n := 0
	for _, selected := range []bool{s.hasFiles(), s.Secret != nil, s.Plain} {
		if selected {
			n++
		}
	}
	return n
}

// loadCredentials validates the settings and returns the credentials, or nil if the node uses no TLS.
func (s Security) loadCredentials(listen, advertise string, log *slog.Logger) (credentials, error) {
	host, err := advertisedHost(listen, advertise)
	if err != nil {
		return nil, err
	}
	if s.countSelected() > 1 {
		return nil, errors.New("choose one of --peer-cert, --cluster-secret-file and --plain-peers")
	}

	switch {
	case s.hasFiles():
		return openMutualTLS(s, host, log)
	case s.Secret != nil:
		return deriveKey(s.Secret)
	case s.Plain:
		return nil, nil
	}

	// The operator has chosen nothing, so the node must not be reachable from other machines.
	for _, address := range []string{listen, advertise} {
		if address != "" && !isLoopback(address) {
			return nil, authRequiredError(address)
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
		host, _, err = net.SplitHostPort(advertise)
		if err != nil {
			return "", fmt.Errorf("invalid --peer-advertise: %w", err)
		}
	}

	ip, err := netip.ParseAddr(host)
	wildcard := err == nil && ip.IsUnspecified()
	if host == "" || wildcard {
		return "", fmt.Errorf("peers cannot connect to %q: set --peer-advertise to the address at which they reach this node", host)
	}
	return host, nil
}

// isLoopback reports whether a host:port names this machine. It resolves no names.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

var errUnauthenticated = errors.New("remote peers must authenticate")

// authRequiredError rejects a remote address for a node that is limited to loopback.
func authRequiredError(address string) error {
	return fmt.Errorf("%w, and %s is not a loopback address; set --cluster-secret-file, or --peer-cert, --peer-key and --peer-ca, "+
		"or turn authentication off with --plain-peers", errUnauthenticated, address)
}
