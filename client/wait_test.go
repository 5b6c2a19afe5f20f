package client

import (
	"context"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	semserver "github.com/semserver/semserver/server"
	"github.com/semserver/semserver/tests/proxy"
)

func TestWaitBeyondMaxWaitKeepsPlace(t *testing.T) {
	const limit = 3 * time.Second
	f := setup(t, func(c *semserver.Config) { c.MaxWait = limit })
	p := acquire(t, f.direct)
	first := start(t.Context(), t, f.direct, Wait(Forever), Holder("h"), Exclusive())
	f.await("waiters", 1)
	second := start(t.Context(), t, f.direct, Wait(3*time.Hour))
	f.await("waiters", 2)

	testutil.Until(t, "the wait exceeds --max-wait", func() bool { return f.head().Waited > limit+100*time.Millisecond })

	p.Release()
	first(nil).Release()
	second(nil)
}

func TestWaitFailsIfServerForbidsWaiting(t *testing.T) {
	f := setup(t, func(c *semserver.Config) { c.MaxWait = 0 })
	start(t.Context(), t, f.direct, Wait(time.Second))(errBadArgument)
}

func TestCancelEndsUnlimitedWait(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	waiter := start(t.Context(), t, f.direct, Wait(Forever), Holder("h"))
	f.await("waiters", 1)
	f.direct.Cancel(t.Context(), "s", "h")
	waiter(ErrNoPermit)
}

func TestOnWaitUsesTwoConnections(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	c := connect(t, f.addr)
	ctx, cancel := context.WithCancel(t.Context())
	start(ctx, t, c, Wait(time.Minute), OnWait(func(ctx context.Context, holder string) {
		if position, _ := c.Position(ctx, "s", holder); position == 1 {
			s := c.servers[0]
			s.mu.Lock()
			defer s.mu.Unlock()
			wantEqual(t, "connections", len(s.conns), 2)
			cancel()
		}
	}))(context.Canceled)
	f.await("waiters", 0)
}

func TestWaiterKeepsPlaceAcrossFailover(t *testing.T) {
	for name, fail := range map[string]func(*proxy.Proxy){"silent": (*proxy.Proxy).Silence, "closed": (*proxy.Proxy).Shut} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			p, network := acquire(t, f.direct), f.proxy()
			first := start(t.Context(), t, connect(t, network.Addr, f.addr), Wait(time.Minute))
			f.await("waiters", 1)
			before := f.head()
			second := start(t.Context(), t, f.direct, Wait(time.Minute))
			f.await("waiters", 2)

			fail(network)

			testutil.Until(t, "the first waiter reconnects", func() bool {
				head := f.head()
				return head.Holder == before.Holder && head.Client != before.Client
			})
			p.Release()
			first(nil).Release()
			second(nil)
		})
	}
}

func TestWaiterLeavesServerWithoutLeader(t *testing.T) {
	f := setup(t)
	isolated := scripted(t, noReply)
	waiter := start(t.Context(), t, connect(t, isolated.Addr(), f.addr), Wait(time.Hour))
	testutil.Until(t, "the request arrives", func() bool { return len(isolated.Commands()) > 0 })
	isolated.SetHealth(down)
	waiter(nil)
}

func TestRetryTimeoutExcludesHealthyWait(t *testing.T) {
	t.Parallel()
	checked := make(chan struct{})
	replies := testutil.Replies(down, granted)
	c := connect(t, testutil.Serve(t, func(args []string) string { <-checked; return replies(args) }).Addr())
	advance, calls := fakeClock(c), 0
	acquire(t, c, Wait(time.Hour), OnWait(func(context.Context, string) {
		switch calls++; calls {
		case 1:
			advance(time.Minute)
		case 2:
			close(checked)
		}
	}))
}

func TestWaiterSupersededByItsDelayedRequestRetries(t *testing.T) {
	acquire(t, connect(t, scripted(t, testutil.HangUp, "-SUPERSEDED x\r\n", granted).Addr()), Wait(time.Minute))
}

func TestSupersededWaiterDoesNotCancelItsSuccessor(t *testing.T) {
	s := scripted(t, testutil.HangUp, "-SUPERSEDED x\r\n")
	start(t.Context(), t, connect(t, s.Addr()), Holder("h"), Wait(time.Minute))(ErrSuperseded)
	if got := s.Commands(); len(got) != 2 {
		t.Errorf("commands = %q, want only two of SEM.ACQUIRE", got)
	}
}
