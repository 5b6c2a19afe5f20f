package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
)

func TestPermitByTLSWithACertificate(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	papers := ca.Issue(t, "127.0.0.1")
	addr, err := node.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	b := newBench(t, "--tls-listen", addr, "--tls-cert", papers.Certificate, "--tls-key", papers.Key, "--tls-client-ca", papers.Authority)
	mine, err := tls.LoadX509KeyPair(papers.Certificate, papers.Key)
	if err != nil {
		t.Fatal(err)
	}
	known := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{mine}}
	known.RootCAs.AddCert(ca.Certificate)
	c := b.configured(client.Config{Addrs: []string{addr}, TLS: known})

	first := b.acquire(c, "loader", client.Capacity(1))
	next := b.start(t.Context(), c, "loader", client.Wait(time.Minute))
	b.want("loader", "waiters", 1)
	b.release(first)
	second, err := b.answer(next)
	if err != nil {
		t.Fatal(err)
	}
	b.holds(second)
	b.release(second)

	stranger := b.configured(client.Config{Addrs: []string{addr}, TLS: &tls.Config{RootCAs: known.RootCAs}, Patience: -1})
	if _, err := stranger.Acquire(t.Context(), "loader"); !errors.Is(err, client.ErrTurnedAway) {
		t.Errorf("without a certificate: got %v, want %v", err, client.ErrTurnedAway)
	}
}
