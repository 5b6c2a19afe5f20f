package tests

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
	"github.com/semserver/semserver/tests/internal/user"
)

func TestGracefulStopAnswersWaitersAndKeepsGrants(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	n := startOn(t, "127.0.0.1:0", data, "--waiter-grace", "10ms")
	a := dial(t, n)
	a.Want("OK", "SEM.CREATE", "pool", 2, "MAXHOLD", 900000)
	began := time.Now()
	kept := a.Acquire("pool", "HOLDER", "kept", "LEASE", 600000)
	a.Acquire("pool", "HOLDER", "released")
	a.Want(1, "SEM.RELEASE", "pool", "released")
	second := a.Acquire("pool", "HOLDER", "second", "LEASE", 600000)
	line := make([]*client, 20)
	for i := range line {
		line[i] = dial(t, n)
		line[i].Say("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("w", i), "WAIT", 600000)
	}
	joined(t, a, "pool", int64(len(line)))

	stop(t, n)
	for _, w := range line {
		w.Refused("SHUTDOWN")
		if _, err := w.Receive(patience); err != io.EOF {
			t.Fatalf("after SHUTDOWN: got %v, want the connection closed", err)
		}
	}
	if c, err := net.Dial("tcp", n.Addr); err == nil {
		_ = c.Close()
		t.Fatal("a stopped node accepts connections")
	}

	n = startOn(t, n.Addr, data)
	defer stop(t, n)
	a = dial(t, n)
	joined(t, a, "pool", 0) // nobody has come back
	if err := a.Books("pool", 2, 0, 0); err != nil {
		t.Fatal(err)
	}
	for _, want := range []user.Grant{kept, second} {
		got := a.Acquire("pool", "HOLDER", want.Holder)
		if got.Token != want.Token || got.Slot != want.Slot || !got.Replayed {
			t.Errorf("after the restart: got %+v, want %+v again", got, want)
		}
		if least := 600000 - time.Since(began).Milliseconds() - 1; got.Leased < least {
			t.Errorf("lease after the restart: got %d ms, want at least %d", got.Leased, least)
		}
	}
	a.Want(1, "SEM.RELEASE", "pool", "kept")
	if g := a.Acquire("pool", "HOLDER", "later"); g.Token <= second.Token || g.Slot != kept.Slot {
		t.Errorf("grant after the restart: got %+v, want a larger token than %d in slot %d", g, second.Token, kept.Slot)
	}
}

// As when the program is replaced by a newer one.
func TestRestartCostsNobodyItsPlace(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	n := startOn(t, "127.0.0.1:0", data, "--waiter-grace", "1m")
	look := dial(t, n)
	look.Want("OK", "SEM.CREATE", "door", 0)
	line, names := make([]*client, 5), make([]string, 5)
	for i := range line {
		names[i] = fmt.Sprint("w", i)
		line[i] = dial(t, n)
		line[i].Say("SEM.ACQUIRE", "door", "HOLDER", names[i], "WAIT", 600000)
		look.wantLine("door", names[:i+1]...)
	}

	stop(t, n)
	for _, w := range line {
		w.Refused("SHUTDOWN")
	}
	n = startOn(t, n.Addr, data)
	defer stop(t, n)
	look = dial(t, n)

	for _, i := range []int{3, 1, 4, 0, 2} {
		dial(t, n).Say("SEM.ACQUIRE", "door", "HOLDER", names[i], "WAIT", 600000)
	}
	testutil.Await(t, func() error {
		if got := look.Info("door")["orphans"]; got != 0 {
			return fmt.Errorf("got %d waiters who have not come back, want none", got)
		}
		return nil
	})
	look.wantLine("door", names...)
}

// TestLeasesRunOnOverARestart checks that a stop neither ends a lease early nor keeps it for ever.
func TestLeasesRunOnOverARestart(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	n := startOn(t, "127.0.0.1:0", data)
	a := dial(t, n)
	a.Want("OK", "SEM.CREATE", "pool", 1)
	began := time.Now()
	old := a.Acquire("pool", "HOLDER", "a", "LEASE", 1500)
	kill(t, n)

	n = startOn(t, n.Addr, data)
	defer stop(t, n)
	b := dial(t, n)
	g := b.Acquire("pool", "HOLDER", "b", "WAIT", 60000)
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("the next holder came after %v of a lease of 1.5s", took)
	}
	if g.Token <= old.Token {
		t.Errorf("token: got %d, want more than %d", g.Token, old.Token)
	}
}

func TestEverySignalThatAsksForAStopIsHeeded(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			n := startOn(t, "127.0.0.1:0", t.TempDir())
			w := dial(t, n)
			w.Want("OK", "SEM.CREATE", "pool", 0)
			w.Say("SEM.ACQUIRE", "pool", "WAIT", 600000)
			joined(t, dial(t, n), "pool", 1)

			if err := n.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}

			w.Refused("SHUTDOWN")
			select {
			case <-n.Exited():
			case <-time.After(patience):
				t.Error("the node did not stop")
			}
			stop(t, n) // which checks the exit status
		})
	}
}

// heeded is how long a node is watched that must not end: one that heeds a signal is gone by then, and one
// that ignores it gives no sign. A slow machine can only hide a failure.
const heeded = 200 * time.Millisecond

// TestIgnoredHangupStaysIgnored starts a node as nohup does.
func TestIgnoredHangupStaysIgnored(t *testing.T) {
	t.Parallel()
	nohup := filepath.Join(t.TempDir(), "nohup")
	script := fmt.Sprintf("#!/bin/sh\ntrap '' HUP\nexec %s \"$@\"\n", binary)
	if err := os.WriteFile(nohup, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(nohup, "127.0.0.1:0", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)

	if err := n.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}

	select {
	case <-n.Exited():
		t.Error("SIGHUP ended a node that was told to ignore it")
	case <-time.After(heeded):
	}
	dial(t, n).Want("PONG", "PING")
}
