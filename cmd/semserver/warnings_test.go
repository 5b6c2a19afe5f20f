package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestWarnings(t *testing.T) {
	ca := testutil.NewAuthority(t)
	valid, readable := ca.Issue(t, "a"), ca.Issue(t, "a")
	if err := os.Chmod(readable.Key, 0o640); err != nil {
		t.Fatal(err)
	}
	mutualTLS := tlsArgs(valid) + "--listen=:1 --https=:3 --tls-client-ca=" + valid.Authority
	password := " --password-file=" + writeFile(t, "secret")
	peer := ca.Issue(t, "127.0.0.1")
	peerTLS := " --peer-cert=" + peer.Certificate + " --peer-key=" + peer.Key + " --peer-ca=" + peer.Authority
	for _, c := range []struct{ args, env, want string }{
		{},
		{args: mutualTLS},
		{args: "--listen=:1 --password-file=" + writeFile(t, "secret")},
		{args: "--listen=:1", want: "protected mode"},
		{args: mutualTLS + " --tls-listen=:2", want: "protected mode"},
		{args: mutualTLS + " --tls-listen=:2 --password-file=" + writeFile(t, "secret"), want: "passwords without TLS"},
		{args: "--listen=:1 --protected-mode=no", want: "full access"},
		{args: "--join=a:1 --bootstrap-expect=2", want: "even number"},
		{args: "--join=a:1 --plain-peers", want: "--plain-peers"},
		{args: "--join=a:1"},
		{args: "--join=a:1 --plain-peers" + password, want: "--plain-peers"},
		{args: "--join=a:1 --cluster-secret-file=" + writeFile(t, strings.Repeat("0123456789abcdef", 4)) + password},
		{args: "--join=a:1" + peerTLS + password},
		{args: tlsArgs(valid), want: "set --https"},
		{args: tlsArgs(valid) + "--http="},
		{args: tlsArgs(readable) + "--http=", want: fmt.Sprint(readable.Key, " uid=", os.Getuid())},
		{args: tlsArgs(ca.IssueAs(t, t.TempDir(), testutil.Expired, "a")) + "--http=", want: "expired"},
		{env: "SEMSERVER_PASSWORD=secret", want: "level=INFO msg=\"clients must log in"},
		{env: "SEMSERVER_TYPO=1", want: "SEMSERVER_TYPO"},
	} {
		cfg, log := mustLoad(t, c.args, c.env)
		newApp(cfg).logWarnings()
		if log.Count(c.want) != 1 || log.Count("\n") > 1 {
			t.Errorf("%+v: got log %q", c, log)
		}
	}
}

func TestLastingOutageIsAnError(t *testing.T) {
	cfg, log := mustLoad(t, "")
	synctest.Test(t, func(t *testing.T) {
		var isReady atomic.Bool
		go cfg.watchReadiness(t.Context(), func() error {
			if isReady.Load() {
				return nil
			}
			return errors.New("no quorum")
		})
		outage := func(d time.Duration, wantErrors int) {
			t.Helper()
			isReady.Store(false)
			time.Sleep(d)
			isReady.Store(true)
			time.Sleep(2 * readinessInterval)
			equal(t, "errors", log.Count("level=ERROR"), wantErrors)
			equal(t, "reasons", log.Count("no quorum"), wantErrors)
			equal(t, "ends", log.Count("msg=resolved"), wantErrors)
		}

		outage(startPatience-2*readinessInterval, 0)
		outage(outagePatience-2*readinessInterval, 0)
		outage(outagePatience+2*readinessInterval, 1)
		outage(time.Hour, 2)
	})
}
