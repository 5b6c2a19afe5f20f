package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestGoClientMutualTLS(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	files := ca.Issue(t, "127.0.0.1")
	addrs := []string{testserver.Start(t, "--tls-cert", files.Certificate, "--tls-key", files.Key, "--tls-client-ca", files.Authority).Addr}
	cert, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	wantErr(t, err, nil)
	roots, certs := x509.NewCertPool(), []tls.Certificate{cert}
	roots.AddCert(ca.Certificate)

	held, waiter := holdAndWait(t, open(t, client.Config{Addrs: addrs, TLS: &tls.Config{RootCAs: roots, Certificates: certs}}))
	wantErr(t, held.Release(), nil)
	wantErr(t, <-waiter, nil)

	for _, incomplete := range []*tls.Config{{RootCAs: roots}, {Certificates: certs}, nil} {
		_, err := open(t, client.Config{Addrs: addrs, TLS: incomplete}).Acquire(t.Context(), "s", client.FailOpen())
		wantErr(t, err, client.ErrRejected)
	}
}

func TestGoClientUserWithMinimalPermissions(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.acl")
	wantErr(t, os.WriteFile(file, []byte("user default off\nuser app on >secret ~* +sem.create +sem.acquire +sem.renew +sem.release\n"), 0o600), nil)
	addrs := []string{testserver.Start(t, "--acl-file", file).Addr}
	for password, want := range map[string]error{"secret": nil, "wrong": &client.Error{Code: "WRONGPASS"}} {
		c := open(t, client.Config{Addrs: addrs, Username: "app", Password: password, Name: "test"})
		_, err := c.Acquire(t.Context(), "s", client.Capacity(1), client.Wait(client.Forever), client.Holder("h"), client.Exclusive())
		wantErr(t, err, want)
	}
}
