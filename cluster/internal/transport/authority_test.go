package transport

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// authority signs certificates of nodes.
type authority struct{ *testutil.Authority }

func newAuthority(t testing.TB) *authority {
	t.Helper()
	return &authority{testutil.NewAuthority(t)}
}

// issue writes the three files of a node with the names of a host.
func (a *authority) issue(t testing.TB, hosts ...string) Security {
	t.Helper()
	return a.issueAs(t, t.TempDir(), func(*x509.Certificate) {}, hosts...)
}

// issueAs writes the three files into a directory, with a certificate that is changed before it is signed.
func (a *authority) issueAs(t testing.TB, dir string, change func(*x509.Certificate), hosts ...string) Security {
	t.Helper()
	p := a.IssueAs(t, dir, change, hosts...)
	return Security{CertFile: p.Certificate, KeyFile: p.Key, CAFile: p.Authority}
}

// trust adds authorities to a CA file.
func trust(t testing.TB, s Security, more ...*authority) {
	t.Helper()
	text, err := os.ReadFile(s.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range more {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate.Raw})...)
	}
	if err := os.WriteFile(s.CAFile, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
