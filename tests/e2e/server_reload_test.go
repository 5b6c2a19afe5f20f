package e2e

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestServerReloadsOnSIGHUP(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	old, next := testutil.NewAuthority(t), testutil.NewAuthority(t)
	files := old.Issue(t, "127.0.0.1")
	n := testserver.Start(t, append(tlsFlags(files), "--config", write("config", ""), "--password-file", write("password", "old"))...)

	write("config", "log-level: grant")
	write("password", "new")
	next.IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "127.0.0.1")
	n.Signal(syscall.SIGHUP)
	testutil.Until(t, "the reload ends", func() bool { return strings.Contains(n.Log(), "configuration reloaded") })

	c := dialTLS(t, n.Addr, clientTLS(t, next, files))
	c.MustSend("AUTH", "old")
	c.WantError("WRONGPASS")
	c.Want("OK", "AUTH", "new")
	c.Acquire("pool", "CAPACITY", 1)
	testutil.Until(t, "the grant is logged", func() bool { return strings.Contains(n.Log(), "granted") })
}
