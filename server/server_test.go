package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// failingListener fails like the listener of a process that is out of file descriptors.
type failingListener struct {
	net.Listener
	left  atomic.Int32
	tries atomic.Int32
}

func (l *failingListener) Accept() (net.Conn, error) {
	l.tries.Add(1)
	if l.left.Add(-1) >= 0 {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	return l.Listener.Accept()
}

func TestAcceptBacksOff(t *testing.T) {
	r := start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &failingListener{Listener: l}
	f.left.Store(4)
	r.addr = l.Addr().String()
	started := time.Now()
	go r.Serve(f)
	r.dial(t).send("PING").want("+PONG\r\n")
	if took, want := time.Since(started), 75*time.Millisecond; took < want {
		t.Errorf("four failures took %v, want pauses of at least %v", took, want)
	}
}

func TestServeFailsOnClosedListener(t *testing.T) {
	r := start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := r.Serve(l); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, want %v", err, net.ErrClosed)
	}
}

func TestServeOnUnixSocket(t *testing.T) {
	r, a := holdPermit(t, startUnix(t))
	r.dial(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	a.send("SEM.WAITERS k").want("*2\r\n$1\r\n0\r\n*1\r\n*8\r\n$1\r\nb\r\n:1\r\n:0\r\n:0\r\n$4\r\nunix\r\n$0\r\n\r\n:0\r\n:0\r\n")
}

func TestShutdownAnswersEveryWaiter(t *testing.T) {
	r, _ := startHeld(t)
	var waiters []*client
	for i := range 20 {
		waiters = append(waiters, r.dial(t).send(fmt.Sprintf("SEM.ACQUIRE k HOLDER w%d WAIT 60000", i)))
	}
	idle := r.dial(t).send("PING").want("+PONG\r\n") // so it has been accepted
	r.waitFor(t, "k", 1, 20)
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := r.Shutdown(ctx); err != nil {
		t.Fatalf("Shutdown: %v", err)
	}
	for _, w := range waiters {
		w.want("-SHUTDOWN the server is stopping; retry at another one\r\n")
		w.readToEOF()
	}
	if output := idle.readToEOF(); output != "" {
		t.Errorf("idle client received %q, want nothing", output)
	}
	if h, w := r.fake.held("k"); h != 1 || w != 0 {
		t.Errorf("%d hold and %d wait, want 1 and 0", h, w)
	}
}

func TestShutdownDetachesWaiters(t *testing.T) {
	r, _ := startHeld(t)
	r.fake.enableDetach()
	waiter, gone := r.dial(t), r.dial(t)
	waiter.send("SEM.ACQUIRE k HOLDER stays WAIT 60000")
	gone.send("SEM.ACQUIRE k HOLDER gone WAIT 60000")
	r.waitFor(t, "k", 1, 2)
	gone.Close()
	r.waitFor(t, "k", 1, 1) // only a shutdown detaches

	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := r.Shutdown(ctx); err != nil {
		t.Fatalf("Shutdown: %v", err)
	}

	waiter.want("-SHUTDOWN the server is stopping; retry at another one\r\n")
	waiter.readToEOF()
	if h, w := r.fake.held("k"); h != 1 || w != 1 {
		t.Errorf("%d hold and %d wait, want 1 and 1", h, w)
	}
}

func TestShutdownAbortsBlockedWrites(t *testing.T) {
	r := start(t, func(c *Config) { c.WriteTimeout = 0 })
	c := r.dial(t)
	stuck := strings.Repeat(request("ECHO", strings.Repeat("x", 100_000)), 100)
	go c.Write([]byte(stuck))
	testutil.Until(t, "the server is stuck in a write", func() bool {
		return r.metric(t, "commands_total echo") > 3
	})
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	r.Shutdown(ctx)
	if n := len(r.allConns()); n != 0 {
		t.Errorf("%d connections after Shutdown, want 0", n)
	}
}
