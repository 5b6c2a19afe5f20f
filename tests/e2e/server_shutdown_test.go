package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestServerGracefulStopAnswersWaitersAndKeepsGrants(t *testing.T) {
	t.Parallel()
	n := testserver.Config{}.New(t)
	n.Start("--waiter-grace", "10ms")
	a := n.Dial()
	a.Want("OK", "SEM.CREATE", "pool", 2, "MAXHOLD", 900000)
	began := time.Now()
	kept := a.Acquire("pool", "HOLDER", "kept", "LEASE", 600000)
	a.Acquire("pool", "HOLDER", "released")
	a.Want(1, "SEM.RELEASE", "pool", "released")
	second := a.Acquire("pool", "HOLDER", "second", "LEASE", 600000)
	queue := make([]*resptest.Client, 20)
	for i := range queue {
		queue[i] = n.Dial()
		queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("w", i), "WAIT", 600000)
	}
	a.AwaitWaiters("pool", int64(len(queue)))

	n.Stop()
	for _, w := range queue {
		w.WantError("SHUTDOWN")
		if _, err := w.Receive(resptest.Timeout); err != io.EOF {
			t.Fatalf("after SHUTDOWN: got %v, want the connection closed", err)
		}
	}
	if c, err := net.Dial("tcp", n.Addr); err == nil {
		_ = c.Close()
		t.Fatal("a stopped node accepts connections")
	}

	n.Start()
	a = n.Dial()
	a.AwaitWaiters("pool", 0) // no waiter reconnects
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

func TestServerRestartAfterSIGINTKeepsQueuePositions(t *testing.T) {
	t.Parallel()
	n := testserver.Config{}.New(t)
	n.Start("--waiter-grace", "1m")
	admin := n.Dial()
	admin.Want("OK", "SEM.CREATE", "pool", 0)
	queue, names := make([]*resptest.Client, 5), make([]string, 5)
	for i := range queue {
		names[i] = fmt.Sprint("w", i)
		queue[i] = n.Dial()
		queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600000)
		admin.AwaitQueue("pool", names[:i+1]...)
	}

	n.Signal(syscall.SIGINT) // must act like the SIGTERM of n.Stop
	n.AwaitExit()
	for _, w := range queue {
		w.WantError("SHUTDOWN")
	}
	n.Start()
	admin = n.Dial()

	for _, i := range []int{3, 1, 4, 0, 2} {
		n.Dial().MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600000)
	}
	admin.AwaitReconnects("pool")
	admin.AwaitQueue("pool", names...)
}

func TestServerOutlivesTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	reader, stderr, err := os.Pipe()
	noError(t, err)
	defer stderr.Close()
	reader.Close()

	addr := testserver.FreeAddr(t)
	cmd := exec.CommandContext(t.Context(), testserver.Build(t, "cmd/semserver"),
		"--listen", addr, "--http", testserver.FreeAddr(t), "--data-dir", t.TempDir())
	cmd.Stderr = stderr
	noError(t, cmd.Start())
	testutil.Await(t, func() error {
		c, err := resptest.Dial(addr)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Do("PING") // the server also listens for a moment when it checks that its address is free
		return err
	})

	// The server writes all its lines before it exits, so a write has failed by then.
	noError(t, cmd.Process.Signal(syscall.SIGTERM))
	noError(t, cmd.Wait())
}
