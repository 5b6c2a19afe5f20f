package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func dialTLS(t *testing.T, addr string, cfg *tls.Config) *resptest.Client {
	t.Helper()
	c, err := resptest.DialTLS(addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	return &resptest.Client{TB: t, Conn: c}
}

func withAndWithoutTLS(t *testing.T, test func(t *testing.T, dial func() *resptest.Client)) {
	t.Run("plain", func(t *testing.T) {
		n := testserver.Start(t)
		test(t, n.Dial)
	})
	t.Run("TLS", func(t *testing.T) {
		ca := testutil.NewAuthority(t)
		files := ca.Issue(t, "127.0.0.1")
		n, cfg := testserver.Start(t, tlsFlags(files)...), clientTLS(t, ca, files)
		test(t, func() *resptest.Client { return dialTLS(t, n.Addr, cfg) })
	})
}

func TestServerTLSAndPlaintextPorts(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	files := ca.Issue(t, "127.0.0.1")
	addr := testserver.FreeAddr(t)
	n := testserver.Start(t, append(tlsFlags(files), "--tls-listen", addr)...)
	before, after := n.Dial(), dialTLS(t, addr, clientTLS(t, ca, files))

	before.Want("OK", "SEM.CREATE", "pool", 1)
	before.Acquire("pool", "HOLDER", "a")
	after.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 60000)
	before.AwaitWaiters("pool", 1)
	before.Want(1, "SEM.RELEASE", "pool", "a")
	after.Granted()

	list := fmt.Sprint(before.MustDo("CLIENT", "LIST"))
	for _, port := range []string{n.Addr, addr} {
		if got := strings.Count(list, " laddr="+port+" "); got != 1 {
			t.Errorf("clients at %s: got %d, want 1:\n%s", port, got, list)
		}
	}
	if got, want := runRedisCLI(t, n.Addr, "--tls", "--cacert", files.Authority, "PING"), "wrong version number"; !strings.Contains(got, want) {
		t.Errorf("TLS to the other port: got %q, want %q", got, want)
	}
}

func TestServerReloadsCertificates(t *testing.T) {
	t.Parallel()
	old, next := testutil.NewAuthority(t), testutil.NewAuthority(t)
	files := old.Issue(t, "127.0.0.1")
	newClientFiles := next.Issue(t, "me")
	n := testserver.Start(t, append(tlsFlags(files), "--tls-client-ca", files.Authority)...)
	a := dialTLS(t, n.Addr, clientTLS(t, old, files))
	a.Want("PONG", "PING")

	testutil.WritePEM(t, files.Key, "PRIVATE KEY", []byte("half a file"))
	n.AwaitLog("certificate for clients not reloaded; keeping the previous one")
	dialTLS(t, n.Addr, clientTLS(t, old, old.Issue(t, "me"))).Want("PONG", "PING")
	next.IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "127.0.0.1")
	n.AwaitLog("certificate for clients reloaded")

	a.Want("PONG", "PING")
	dialTLS(t, n.Addr, clientTLS(t, next, newClientFiles)).Want("PONG", "PING")
	distrusted, err := resptest.DialTLS(n.Addr, clientTLS(t, next, old.Issue(t, "me")))
	if err == nil { // TLS 1.3: the error arrives with the first read
		_, err = distrusted.Do("PING")
		_ = distrusted.Close()
	}
	if err == nil || errors.Is(err, io.EOF) {
		t.Errorf("a client of the old CA: got %v, want its certificate rejected", err)
	}
}

func TestSemctlVerifiesTheServerAndNamesItsTLSFlags(t *testing.T) {
	t.Parallel()
	files := testutil.NewAuthority(t).Issue(t, "localhost")
	foreign := testutil.NewAuthority(t).Issue(t, "localhost")
	byIP := testserver.Start(t, tlsFlags(files)...).Addr
	byName := strings.Replace(byIP, "127.0.0.1", "localhost", 1)

	command(t, byName, "semctl list").start().wantExit(1).awaitOutput("semctl --tls")
	command(t, byName, "semctl list --tls").start().wantExit(1).awaitOutput("--tls-ca or SEMCTL_TLS_CA")
	command(t, byName, "semctl list --tls-ca $0", foreign.Authority).start().wantExit(1).awaitOutput("unknown authority")
	command(t, byIP, "semctl list --tls-ca $0", files.Authority).start().wantExit(1).awaitOutput("certificate for 127.0.0.1")
	command(t, byName, "env SEMCTL_TLS_CA=$0 semctl list", files.Authority).start().wantExit(0)
	command(t, byName, `bash -c 'semctl list --tls-ca <(cat $0)' $0`, files.Authority).start().wantExit(0)
}
