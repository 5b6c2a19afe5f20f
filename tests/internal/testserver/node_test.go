package testserver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

// wantFailure runs a test that must fail with this message.
func wantFailure(t *testing.T, message string, test func(t testing.TB)) {
	t.Helper()
	err := Run(t.TempDir(), func(t testing.TB) error {
		test(t)
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("got %v, want a failure with %q", err, message)
	}
}

// fakeServer returns a program that runs a shell command, reports that it is ready, and exits with status 0 on SIGTERM.
func fakeServer(t *testing.T, command string) Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "server")
	script := fmt.Sprintf("#!/bin/sh\ntrap 'exit 0' TERM\n%s\necho '{\"msg\":\"ready\"}'\nwhile sleep 0.05; do :; done\n", command)
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return Config{Binary: path}
}

func TestCrashReportFailsTheTest(t *testing.T) {
	for _, report := range []string{
		"WARNING: DATA RACE",
		"panic: runtime error: index out of range",
		"fatal error: concurrent map writes",
		`{"level":"WARN","msg":"http: panic serving 127.0.0.1:4000: boom"}`,
	} {
		cfg := fakeServer(t, "echo '"+report+"' >&2")
		wantFailure(t, "logged a panic or a data race", func(t testing.TB) { cfg.Start(t) })
		wantFailure(t, "logged a panic or a data race", func(t testing.TB) { cfg.StartCluster(t, 2) })
	}
}

// On SIGQUIT, the runtime prints the stacks, as it does after a panic.
func TestErrorFailsARoutineTest(t *testing.T) {
	for _, line := range []string{
		`time=2026-01-02T03:04:05Z level=ERROR msg="join rejected"`,
		`{"time":"2026-01-02T03:04:05Z","level":"ERROR","msg":"join rejected"}`,
	} {
		cfg := fakeServer(t, "echo '"+line+"' >&2")
		cfg.Routine = true
		wantFailure(t, "join rejected", func(t testing.TB) { cfg.Start(t) })
	}
}

func TestCrashBeforeARestartFailsTheTest(t *testing.T) {
	wantFailure(t, "logged a panic or a data race", func(t testing.TB) {
		n := Start(t)
		n.Signal(syscall.SIGQUIT)
		testutil.Until(t, "the node has exited", func() bool { return !n.Running() })
		n.Start()
		n.Dial().Want("PONG", "PING")
	})
}

func TestUnexpectedExitFailsTheTest(t *testing.T) {
	cfg := fakeServer(t, "exit 1")
	wantFailure(t, "exit status 1, want exit status 0", func(t testing.TB) {
		n := cfg.NewCluster(t, 2).Nodes[0]
		n.Launch()
		testutil.Until(t, "the node has exited", func() bool { return !n.Running() })
	})
}

func TestFailedShutdownFailsTheTest(t *testing.T) {
	cfg := fakeServer(t, "trap 'exit 3' TERM")
	wantFailure(t, "exit status 3, want exit status 0", func(t testing.TB) { cfg.Start(t) })
}

func TestFailedTestShowsTheLog(t *testing.T) {
	cfg := fakeServer(t, "echo last words")
	wantFailure(t, "last words", func(t testing.TB) {
		cfg.Start(t)
		t.Fatal("an unrelated failure")
	})
}

func TestExpectedFaultsDoNotFailTheTest(t *testing.T) {
	cfg := fakeServer(t, "")
	cfg.Start(t).Kill()
	cfg.Start(t).Pause()
	cfg.Start(t).Restart()

	n := fakeServer(t, "echo no disk; exit 1").New(t)
	n.Launch()
	n.AwaitFailure("no disk")
}

func TestRunStopsTheServersAndReturnsTheError(t *testing.T) {
	cfg := fakeServer(t, "")
	want := errors.New("the program failed")
	var n *Node

	err := Run(t.TempDir(), func(t testing.TB) error {
		n = cfg.Start(t)
		return want
	})

	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
	if n.current().Running() {
		t.Error("the server is still running")
	}
	if _, err := os.Stat(n.DataDir); err == nil {
		t.Error("the data directory still exists")
	}
}
