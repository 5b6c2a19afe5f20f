package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestBadCertificatesForClientsAreRefusedByName(t *testing.T) {
	cert, key := newPair(t)
	_, other := newPair(t)
	text := file(t, "text", "no certificate")
	pipe := filepath.Join(t.TempDir(), "pipe") // nobody writes to it
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	pair := "--tls-cert=" + cert + " --tls-key=" + key
	for _, c := range []struct{ args, want string }{
		{"--tls-cert=" + cert, "--tls-cert and --tls-key belong together: --tls-key is missing"},
		{"--tls-key=" + key, "--tls-cert and --tls-key belong together: --tls-cert is missing"},
		{"--tls-client-ca=" + cert, "give --tls-cert and --tls-key"},
		{"--tls-listen=127.0.0.1:1", "give --tls-cert and --tls-key"},
		{"--tls-cert=/nowhere --tls-key=" + key, "--tls-cert: open /nowhere"},
		{"--tls-cert=" + cert + " --tls-key=/", "--tls-key: / is not a file"},
		{"--tls-cert=" + pipe + " --tls-key=" + key, "--tls-cert: " + pipe + " is not a file"},
		{"--tls-cert=" + cert + " --tls-key=" + other, "--tls-key " + other},
		{"--tls-cert=" + text + " --tls-key=" + key, "--tls-cert " + text},
		{pair + " --tls-client-ca=/nowhere", "--tls-client-ca: open /nowhere"},
		{pair + " --tls-client-ca=" + text, "--tls-client-ca: " + text + " holds no certificate"},
		{pair + " --listen= --unix=/s", "--listen and --tls-listen are both empty"},
		{pair + " --tls-listen=7360", `--tls-listen: "7360" is not host:port`},
		{pair + " --tls-listen=127.0.0.1:7360", "--listen and --tls-listen are both 127.0.0.1:7360"},
	} {
		t.Run(fmt.Sprintf("%.60s", c.args), func(t *testing.T) {
			_, err := parse(strings.Fields(c.args), environment(nil))

			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}

// others is a socket that other machines reach.
type others struct {
	net.Listener
	port int
}

func (o others) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: o.port} }

func TestSurprisesOfTLSAreWarnedOf(t *testing.T) {
	ca := testutil.NewAuthority(t)
	fine, old, seen := ca.Issue(t, "a"), ca.IssueAs(t, t.TempDir(), testutil.Expired, "a"), ca.Issue(t, "a")
	if err := os.Chmod(seen.Key, 0o640); err != nil {
		t.Fatal(err)
	}
	with := func(p testutil.Papers) string { return "--tls-cert=" + p.Certificate + " --tls-key=" + p.Key }
	for _, c := range []struct {
		args  string
		reach listeners
		want  string // in the log; empty: no warning
	}{
		{with(fine) + " --tls-client-ca=" + fine.Authority, listeners{tcp: others{}}, ""},
		{with(fine), listeners{tcp: others{}}, "--tls-client-ca"},
		{with(fine) + " --tls-client-ca=" + fine.Authority + " --tls-listen=:1", listeners{tcp: others{}, tls: others{port: 1}}, "are refused"},
		{with(fine) + " --tls-listen=:1 --protected-mode=no", listeners{tls: others{port: 1}}, "anybody who reaches"},
		{with(old), listeners{}, "the certificate has expired"},
		{with(seen), listeners{}, seen.Key},
	} {
		var log bytes.Buffer
		a := &app{cfg: mustParse(t, nil, strings.Fields(c.args)...), listeners: c.reach}
		a.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		var err error
		if a.identity, err = a.cfg.TLS.identity(a.log); err != nil {
			t.Fatal(err)
		}

		a.warn()

		if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(1, len(c.want)) {
			t.Errorf("%q: got %q, want one warning with %q, or none", c.args, got, c.want)
		}
	}
}

func TestTheAddressThatOthersReachIsAdvertised(t *testing.T) {
	here, err := bindTCP("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = here.Close() }()
	cert, key := newPair(t)
	cfg := mustParse(t, nil, "--tls-cert="+cert, "--tls-key="+key, "--listen=plain:1", "--tls-listen=secure:1")
	for _, c := range []struct {
		reach listeners
		want  string
	}{
		{listeners{tcp: here}, "plain"}, {listeners{tls: here}, "secure"}, {listeners{tcp: here, tls: here}, "plain"},
		{listeners{tcp: here, tls: others{port: 1}}, "secure"}, {listeners{tcp: others{}, tls: others{port: 1}}, "plain"},
	} {
		if got, _, _ := strings.Cut(cfg.clientAdvertise(c.reach), ":"); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.reach, got, c.want)
		}
	}
}
