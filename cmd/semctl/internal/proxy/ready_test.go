package proxy

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

// awaitReadyz waits until /readyz has a status, and its body contains a text.
func (f *fixture) awaitReadyz(status int, text string) {
	f.Helper()
	testutil.Await(f, func() error {
		c := dial(f.T, f.monitor).request("GET /readyz")
		defer c.Close()
		resp := c.response()
		body := string(must(io.ReadAll(resp.Body)))
		if resp.StatusCode != status || !strings.Contains(body, text) {
			return fmt.Errorf("/readyz answers %d %q, want %d with %q", resp.StatusCode, body, status, text)
		}
		return nil
	})
}

func withOptions(options ...client.Option) func(*Config) {
	return func(c *Config) { c.Limits[0].Options = options }
}

func TestReadyOnlyWhileTheSemaphoreExists(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Limits[0].Name = "misspelled" })
	f.awaitReadyz(http.StatusServiceUnavailable, `"misspelled": it does not exist`)

	check(t, f.client.Create(t.Context(), "misspelled", 1, client.CreateOptions{}))
	f.awaitReadyz(http.StatusOK, "ok")
	if counters := must(f.client.Info(t.Context(), "misspelled")).Counters; counters != (client.Counters{}) {
		t.Errorf("the check has changed the counters: %+v", counters)
	}

	must(f.client.Delete(t.Context(), "misspelled", false))
	f.awaitReadyz(http.StatusServiceUnavailable, "does not exist")
}

func TestMissingSemaphoreWithGroupsSuggestsAGroupLimit(t *testing.T) {
	f := start(t, describe, func(c *Config) {
		c.Limits[0].Name = "missing"
		c.Headers.Group = "X-Tenant"
	})
	f.awaitReadyz(http.StatusServiceUnavailable, "--group-limit N")
}

func TestCapacityCreatesTheSemaphoreBeforeTheFirstRequest(t *testing.T) {
	f := start(t, describe, withOptions(client.Capacity(2)), func(c *Config) { c.Limits[0].Name = "new" })
	f.awaitReadyz(http.StatusOK, "ok")

	info := must(f.client.Info(t.Context(), "new"))
	if info.Capacity != 2 || info.CapacitySource != client.CapacityFromClients {
		t.Errorf("got the capacity %d from %s, want 2 from the clients", info.Capacity, info.CapacitySource)
	}
	must(f.client.Acquire(t.Context(), "new", client.Permits(2), client.Wait(10*time.Second))).ReleaseAsync()
}

func TestNotReadyIfRequestsAreTooLarge(t *testing.T) {
	t.Run("permits", func(t *testing.T) {
		f := start(t, describe, withOptions(client.Permits(2)))
		f.awaitReadyz(http.StatusServiceUnavailable, "--permits is 2, but the capacity is 1")
	})
	t.Run("cost", func(t *testing.T) {
		f := start(t, describe, withOptions(client.Cost(1000)))
		must(f.client.Resize(t.Context(), "s", 1, client.Settings{Budget: &client.Rate{Amount: 600, Period: time.Minute}}))
		f.awaitReadyz(http.StatusServiceUnavailable, "--cost is 1000, but the budget is 600")
	})
}

func TestFailingOpenHidesNoMissingPermission(t *testing.T) {
	for rules, want := range map[string]string{
		"nopass ~* +@all -sem.acquire": "NOPERM",
		">secret ~* +@all":             "rejected",
	} {
		t.Run(want, func(t *testing.T) {
			users := filepath.Join(t.TempDir(), "users.acl")
			check(t, os.WriteFile(users, []byte("user default on "+rules+"\n"), 0o600))

			f := start(t, describe, withOptions(client.Capacity(1), client.FailOpen()), func(c *Config) {
				c.Client = connect(t, semservertest.Start(t, semservertest.ACLFile(users)))
				c.FailsOpen = true
			})

			f.awaitReadyz(http.StatusServiceUnavailable, want)
		})
	}
}

func TestReadyWithRulesForGroups(t *testing.T) {
	for name, test := range map[string]struct {
		rules, semaphore string
		status           int
		text             string
	}{
		"all is well":   {"~* +@all", "s", http.StatusOK, "ok"},
		"no acquire":    {"~* +@all -sem.acquire", "s", http.StatusServiceUnavailable, "NOPERM"},
		"another key":   {"~s +@all", "other", http.StatusServiceUnavailable, "NOPERM"},
		"a wrong --sem": {"~* +@all", "misspelled", http.StatusServiceUnavailable, "does not exist"},
	} {
		t.Run(name, func(t *testing.T) {
			users := filepath.Join(t.TempDir(), "users.acl")
			check(t, os.WriteFile(users, []byte("user default on nopass %G~acme "+test.rules+"\n"), 0o600))

			f := start(t, describe, func(c *Config) {
				c.Client = connect(t, semservertest.Start(t, semservertest.ACLFile(users)))
				check(t, c.Client.Create(t.Context(), "s", 1, client.CreateOptions{}))
				c.Limits[0].Name = test.semaphore
				c.Headers.Group = "X-Tenant"
			})

			if test.semaphore == "misspelled" {
				f.awaitReadyz(http.StatusOK, "ok") // a template might create it
				f.send("GET /", "X-Tenant: acme").want(http.StatusInternalServerError, "")
			}
			f.awaitReadyz(test.status, test.text)
		})
	}
}
