package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestDefaultClientAddress(t *testing.T) {
	tls := tlsArgs(testutil.NewAuthority(t).Issue(t, "a"))
	for args, want := range map[string]string{
		"":                                      "127.0.0.1:7360",
		"--listen= --unix=/s":                   "",
		"--listen=0.0.0.0:1":                    "0.0.0.0:1",
		"--listen=:1 --peer-listen=127.0.0.1:2": "127.0.0.1:1",
		"--listen=[::]:1 --peer-advertise=n1:2": "n1:1",
		"--listen=10.0.0.1:1 --peer-advertise=n1:2":         "10.0.0.1:1",
		tls + "--listen= --tls-listen=127.0.0.1:2":          "127.0.0.1:2",
		tls + "--tls-listen=127.0.0.1:2":                    "127.0.0.1:7360",
		tls + "--tls-listen=10.0.0.1:2":                     "10.0.0.1:2",
		tls + "--listen=10.0.0.1:1 --tls-listen=10.0.0.1:2": "10.0.0.1:1",
	} {
		if cfg, _ := mustLoad(t, args); newApp(cfg).clientAddress() != want {
			t.Errorf("%s: got %q, want %q", args, newApp(cfg).clientAddress(), want)
		}
	}
}

func TestStaleSocketIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	dead, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	dead.(*net.UnixListener).SetUnlinkOnClose(false)
	_ = dead.Close()

	l, err := listenUnix(path)
	if err != nil {
		t.Fatalf("got %v, want the socket", err)
	}
	defer func() { _ = l.Close() }()

	file, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := file.Mode().Perm(); got != socketMode {
		t.Errorf("mode: got %o, want %o", got, socketMode)
	}
}

func TestSocketInUseIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	active, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = active.Close() }()

	if _, err := listenUnix(path); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("got %v, want an \"in use\" error", err)
	}
	if _, err := os.Lstat(path); err != nil {
		t.Errorf("the socket: got %v, want it still there", err)
	}
}
