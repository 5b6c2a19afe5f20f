package main

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// The test user has only the permissions that an application needs.
const (
	user     = "loader"
	password = "words of a secret"
	rules    = "~cache-* +@connection +@read +@write -@dangerous +info +config|get -sem.delete -sem.resize"
)

// modes lists the deployments under test.
func modes() []string { return []string{"one", "three", "redis"} }

// deployment holds the servers of one scenario.
type deployment struct {
	mode    string
	main    *testserver.Node // the server that the scenario uses and restarts
	guarded *testserver.Node // requires a password
	secure  tlsServer
}

// tlsServer is a server that requires TLS. All scenarios share it.
type tlsServer struct {
	addr string
	ca   string // the path of the certificate that clients must trust
}

func startTLSServer(t testing.TB) tlsServer {
	// Some clients insist on a key usage.
	forSigning := func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature }
	files := testutil.NewAuthority(t).IssueAs(t, t.TempDir(), forSigning, "localhost", "127.0.0.1")
	n := testserver.Start(t, "--tls-cert", files.Certificate, "--tls-key", files.Key)
	return tlsServer{addr: n.Addr, ca: files.Authority}
}

// deploy starts the servers of one scenario.
func deploy(t testing.TB, mode string, secure tlsServer) *deployment {
	p := &deployment{mode: mode, secure: secure}
	switch mode {
	case "one":
		p.main = testserver.Start(t)
	case "three":
		p.main = testserver.StartCluster(t, 3).Nodes[0]
	case "redis":
		p.main = testserver.StartRedisMode(t, redisd.Run(t, redisd.Durable()...).URL())
	default:
		t.Fatalf("unknown mode %q (valid: %q)", mode, modes())
	}

	aclFile := filepath.Join(t.TempDir(), "users.acl")
	users := fmt.Sprintf("user default off\nuser %s on #%x %s\n", user, sha256.Sum256([]byte(password)), rules)
	if err := os.WriteFile(aclFile, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	p.guarded = testserver.Start(t, "--acl-file", aclFile)
	return p
}

// environment returns the variables that describe the servers to a scenario.
func (p *deployment) environment(c redisClient) []string {
	return append(os.Environ(),
		"SEMSERVER_ADDR="+p.main.Addr,
		"SEMSERVER_MODE="+p.mode,
		"SEMSERVER_KEY="+filepath.Base(c.dir)+":",
		"SEMSERVER_AUTH_ADDR="+p.guarded.Addr,
		"SEMSERVER_USER="+user,
		"SEMSERVER_PASSWORD="+password,
		"SEMSERVER_TLS_ADDR="+p.secure.addr,
		"SEMSERVER_TLS_CA="+p.secure.ca,
	)
}

// checkLeaks returns an error if any semaphore still has holders or waiters.
func (p *deployment) checkLeaks(ctx context.Context) error {
	c, err := client.New(client.Config{Addrs: []string{p.main.Addr}})
	if err != nil {
		return err
	}
	defer c.Close()

	for info, err := range c.Semaphores(ctx, "*") {
		if err != nil {
			return fmt.Errorf("check for leaks: %w", err)
		}
		if info.InUse != 0 || info.Waiters != 0 {
			return fmt.Errorf("%s leaked %d permits and %d waiters", info.Name, info.InUse, info.Waiters)
		}
	}
	return nil
}
