package semctl

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
	network "github.com/semserver/semserver/tests/proxy"
)

// TestRunOutlivesItsCertificates replaces the authority of the clients while a command runs, and cuts its connection:
// semctl comes back with the certificate that there is by then.
func TestRunOutlivesItsCertificates(t *testing.T) {
	t.Parallel()
	servers, old, next := testutil.NewAuthority(t), testutil.NewAuthority(t), testutil.NewAuthority(t)
	shown, mine := servers.Issue(t, "127.0.0.1"), old.Issue(t, "me")
	addr, err := node.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, "--tls-listen", addr, "--tls-cert", shown.Certificate, "--tls-key", shown.Key, "--tls-client-ca", mine.Authority)
	wire, err := network.Start(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = wire.Close() })
	g := guard(t, wire.Addr, `echo yes >"$FOLDER/began"; until [ -e "$FOLDER/end" ]; do sleep 0.05; done`,
		"--sem", "loader", "--capacity", "1", "--lease", "6s",
		"--tls-ca", shown.Authority, "--tls-cert", mine.Certificate, "--tls-key", mine.Key).start()
	g.read("began")

	next.IssueAs(t, filepath.Dir(mine.Key), func(*x509.Certificate) {}, "me")
	testutil.Until(t, "the server knows the new authority", func() bool { return strings.Contains(s.Log(), "certificate for clients reloaded") })
	wire.Break()
	cut := s.figure("loader", "renewals")
	testutil.Await(t, func() error {
		if got := s.figure("loader", "renewals"); got < cut+2 {
			return fmt.Errorf("renewals after the cut: got %d, want 2", got-cut)
		}
		return nil
	})
	if err := os.WriteFile(filepath.Join(g.folder, "end"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	g.wants(0)
	s.free("loader")
}
