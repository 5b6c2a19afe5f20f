package semservertest_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semservertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// start returns a client of a new server.
func start(t *testing.T, options ...semservertest.Option) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: []string{semservertest.Start(t, options...)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestServersAreIndependent(t *testing.T) {
	if err := start(t).Create(t.Context(), "a", 1, client.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := start(t).Info(t.Context(), "a"); !errors.Is(err, client.ErrNoSemaphore) {
		t.Errorf("Info on another server: error = %v, want ErrNoSemaphore", err)
	}
}

func TestDefaultLease(t *testing.T) {
	p, err := start(t, semservertest.DefaultLease(time.Hour)).Acquire(t.Context(), "a", client.Capacity(1))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Release()
	if p.Lease() != time.Hour {
		t.Errorf("lease = %v, want 1h", p.Lease())
	}
}

func TestACLFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(file, []byte("user default on nopass ~* +@all -sem.info\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := start(t, semservertest.ACLFile(file)).Info(t.Context(), "a")
	if !errors.Is(err, &client.Error{Code: "NOPERM"}) {
		t.Errorf("error = %v, want NOPERM", err)
	}
}
