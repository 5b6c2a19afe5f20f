package e2e

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func wantErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error = %v, want %v", got, want)
	}
}

// holdAndWait acquires the only permit of a semaphore and queues a second request for it.
func holdAndWait(t *testing.T, c *client.Client) (held *client.Permit, waiter <-chan error) {
	t.Helper()
	held, err := c.Acquire(t.Context(), "s", client.Capacity(1), client.Lease(client.Forever))
	noError(t, err)
	result := make(chan error, 1)
	go func() {
		_, err := c.Acquire(t.Context(), "s", client.Holder("waiter"), client.Exclusive(), client.Wait(4*testutil.Timeout))
		result <- err
	}()
	testutil.Until(t, "the request is queued", func() bool {
		position, _ := c.Position(t.Context(), "s", "waiter")
		return position == 1
	})
	return held, result
}

func TestGoClientMutualTLS(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	files := ca.Issue(t, "127.0.0.1")
	addrs := []string{testserver.Start(t, append(tlsFlags(files), "--tls-client-ca", files.Authority)...).Addr}
	complete := clientTLS(t, ca, files)

	held, waiter := holdAndWait(t, newClient(t, client.Config{Addrs: addrs, TLS: complete}))
	noError(t, held.Release())
	noError(t, <-waiter)

	for _, incomplete := range []*tls.Config{{RootCAs: complete.RootCAs}, {Certificates: complete.Certificates}, nil} {
		_, err := newClient(t, client.Config{Addrs: addrs, TLS: incomplete}).Acquire(t.Context(), "s", client.FailOpen())
		wantErr(t, err, client.ErrRejected)
	}
}

func TestGoClientUserWithMinimalPermissions(t *testing.T) {
	t.Parallel()
	file := tempFile(t, "user default off\nuser app on >secret ~* +sem.create +sem.acquire +sem.renew +sem.release\n")
	addrs := []string{testserver.Start(t, "--acl-file", file).Addr}
	for password, want := range map[string]error{"secret": nil, "wrong": &client.Error{Code: "WRONGPASS"}} {
		c := newClient(t, client.Config{Addrs: addrs, Username: "app", Password: password, Name: "test"})
		_, err := c.Acquire(t.Context(), "s", client.Capacity(1), client.Wait(client.Forever), client.Holder("h"), client.Exclusive())
		wantErr(t, err, want)
	}
}

// TestGoClientQuickStart runs the program and the commands at the top of docs/reference/client.md.
// tests/docs runs the rest of the page. It has no network, which `go mod tidy` may need.
func TestGoClientQuickStart(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../..")
	noError(t, err)
	blocks := docpage.CoveredBlocks(t, filepath.Join(root, "docs/reference/client.md"), 2)
	program := strings.Replace(blocks[0], client.DefaultAddr, semservertest.Start(t), 1)
	commands := blocks[1]

	// The page expects the new directory next to the clone.
	dir := filepath.Join(t.TempDir(), "loader")
	noError(t, os.Mkdir(dir, 0o700))
	noError(t, os.Symlink(root, filepath.Join(dir, "../semserver")))
	writeFile(t, filepath.Join(dir, "main.go"), program)

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath") // as in `make build`, to share its cache
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "loading in slot 0 with token ") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestGoClientPausedWriterIsRejected runs examples/fencing, which is a module of its own.
func TestGoClientPausedWriterIsRejected(t *testing.T) {
	t.Parallel()
	demo := exec.CommandContext(t.Context(), "go", "-C", "../../examples/fencing", "run", ".", "-addr", testserver.Start(t).Addr)
	demo.Stderr = os.Stderr

	out, err := demo.Output()

	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := regexp.MustCompile(`^A: holds slot 0 with token \d+, and has read "first"
A is paused for longer than its lease
B: holds slot 0 with token \d+, and has read "first"
A resumes, unaware that its lease has expired
A: rejected: stale fencing token
B: written
the list is "first,B"
$`)
	if !want.Match(out) {
		t.Fatalf("output does not match %s:\n%s", want, out)
	}
	fmt.Fprint(t.Output(), string(out))
}
