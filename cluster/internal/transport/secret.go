package transport

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"time"
	"unicode/utf8"
)

// minSecret is the minimum length of a cluster secret, in characters.
const minSecret = 32

// keyLabel is the HKDF context. Nodes with different labels cannot connect.
const keyLabel = "semserver cluster/peer ed25519 v1"

var errWrongSecret = errors.New("peer does not know our cluster secret")

// sharedKey authenticates peers by the cluster secret. All nodes derive the same Ed25519 key from it and accept
// only that key in TLS 1.3. The secret is never sent, and connections have forward secrecy. Anyone who can
// connect sees the public key and can guess secrets offline, so the secret must be long and random.
type sharedKey struct{ config *tls.Config }

// deriveKey derives the key and wraps it in a certificate, whose other fields are never checked.
func deriveKey(secret []byte) (*sharedKey, error) {
	if n := utf8.RuneCount(secret); n < minSecret {
		return nil, fmt.Errorf("the cluster secret has %d characters: it needs at least %d, so that it cannot be guessed", n, minSecret)
	}
	seed, err := hkdf.Key(sha256.New, secret, nil, keyLabel, ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("derive key from cluster secret: %w", err)
	}
	key := ed25519.NewKeyFromSeed(seed)
	public := key.Public().(ed25519.PublicKey)

	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "semserver"},
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return nil, fmt.Errorf("make certificate for cluster secret: %w", err)
	}
	return &sharedKey{&tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{peerProtocol},
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection takes its place
		VerifyConnection:       func(state tls.ConnectionState) error { return verifyKey(state, public) },
		SessionTicketsDisabled: true,
	}}, nil
}

// verifyKey accepts exactly one public key. TLS verifies that the peer has the private key.
func verifyKey(state tls.ConnectionState, public ed25519.PublicKey) error {
	if len(state.PeerCertificates) == 0 {
		return errWrongSecret
	}
	theirs, ok := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	if !ok || subtle.ConstantTimeCompare(theirs, public) != 1 {
		return errWrongSecret
	}
	return nil
}

func (k *sharedKey) serverConfig() *tls.Config       { return k.config }
func (k *sharedKey) clientConfig(string) *tls.Config { return k.config }
func (k *sharedKey) name() string                    { return "cluster secret" }
