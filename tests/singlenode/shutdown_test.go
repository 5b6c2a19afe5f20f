package singlenode

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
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
	queue := make([]*client, 20)
	for i := range queue {
		queue[i] = dial(t, n)
		queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("w", i), "WAIT", 600000)
	}
	awaitWaiters(t, a, "pool", int64(len(queue)))

	stop(t, n)
	for _, w := range queue {
		w.WantError("SHUTDOWN")
		if _, err := w.Receive(testTimeout); err != io.EOF {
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
	awaitWaiters(t, a, "pool", 0) // no waiter reconnects
	if err := a.CheckUsage("pool", 2, 0, 0); err != nil {
		t.Fatal(err)
	}
	for _, want := range []resptest.Grant{kept, second} {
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

func TestRestartKeepsQueuePositions(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	n := startOn(t, "127.0.0.1:0", data, "--waiter-grace", "1m")
	admin := dial(t, n)
	admin.Want("OK", "SEM.CREATE", "pool", 0)
	queue, names := make([]*client, 5), make([]string, 5)
	for i := range queue {
		names[i] = fmt.Sprint("w", i)
		queue[i] = dial(t, n)
		queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600000)
		admin.awaitQueue("pool", names[:i+1]...)
	}

	stop(t, n)
	for _, w := range queue {
		w.WantError("SHUTDOWN")
	}
	n = startOn(t, n.Addr, data)
	defer stop(t, n)
	admin = dial(t, n)

	for _, i := range []int{3, 1, 4, 0, 2} {
		dial(t, n).MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600000)
	}
	admin.awaitReconnects("pool")
	admin.awaitQueue("pool", names...)
}

func TestLeaseContinuesAfterACrash(t *testing.T) {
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
		t.Errorf("a lease of 1.5s expired after %v", took)
	}
	if g.Token <= old.Token {
		t.Errorf("token: got %d, want more than %d", g.Token, old.Token)
	}
}

func TestShutdownSignals(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			n := startOn(t, "127.0.0.1:0", t.TempDir())
			w := dial(t, n)
			w.Want("OK", "SEM.CREATE", "pool", 0)
			w.MustSend("SEM.ACQUIRE", "pool", "WAIT", 600000)
			awaitWaiters(t, dial(t, n), "pool", 1)

			if err := n.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}

			w.WantError("SHUTDOWN")
			select {
			case <-n.Exited():
			case <-time.After(testTimeout):
				t.Error("the node did not stop")
			}
			stop(t, n) // checks the exit status
		})
	}
}

// signalDelay is how long a node normally takes to exit on a signal. A slow machine can only hide a failure.
const signalDelay = 200 * time.Millisecond

func TestSIGHUPIsIgnoredUnderNohup(t *testing.T) {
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
		t.Error("the node exited on SIGHUP")
	case <-time.After(signalDelay):
	}
	dial(t, n).Want("PONG", "PING")
}
