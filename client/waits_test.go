package client

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func TestCancelEndsUnlimitedWait(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	waiter := start(t.Context(), t, f.direct, Wait(Forever), Holder("h"))
	f.await("waiters", 1)
	f.direct.Cancel(t.Context(), "s", "h")
	waiter(ErrNoPermit)
}

func TestOnWaitEndsWithTheWait(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	acquire(t, f.direct, OnWait(func(ctx context.Context, holder string) {
		if position, _ := f.direct.Position(ctx, "s", holder); position == 1 {
			p.Release()
			<-ctx.Done()
		}
	}))
}

// enqueue adds n waits, whose holder IDs are their indexes. Calls of Acquire would race for their order.
func enqueue(t *testing.T, c *Client, n int) []*wait {
	all := make([]*wait, n)
	for i := range all {
		r, err := newRequest("s", []Option{Holder(fmt.Sprint(i))})
		wantErr(t, err, nil)
		all[i] = newWait(r, c.now())
		c.waits.add(all[i])
	}
	return all
}

func TestWaitsAreResentInOrder(t *testing.T) {
	const n = 3 * window
	first := setup(t)
	acquire(t, first.direct)
	network := first.proxy()
	// This server knows no positions, so its queue shows the order of sending.
	second := &fixture{T: t, addr: semservertest.Start(t)}
	second.direct = connect(t, second.addr)
	acquire(t, second.direct, Capacity(1))
	enqueue(t, connect(t, network.Addr, second.addr), n)
	first.await("waiters", n)

	network.Shut()

	second.await("waiters", n)
	position := 0
	for w, err := range second.direct.Waiters(t.Context(), "s") {
		wantErr(t, err, nil)
		wantEqual(t, "holder", w.Holder, fmt.Sprint(position))
		position++
	}
}

func TestWaitBehindWindowIsWithdrawnWithoutSending(t *testing.T) {
	t.Parallel()
	answer := make(chan struct{})
	s := testutil.Serve(t, func([]string) string {
		<-answer
		return "*4\r\n$14\r\nretry_after_ms\r\n:0\r\n$11\r\nwait_reason\r\n$8\r\ncapacity\r\n"
	})
	c := connect(t, s.Addr())
	all := enqueue(t, c, window+2)
	testutil.Until(t, "the first request arrives", func() bool { return len(s.Commands()) > 0 })

	c.waits.withdraw(all[window])
	close(answer)

	wantErr(t, (<-all[window].outcome).err, errWithdrawn)
	wantErr(t, (<-all[window+1].outcome).err, nil)
	if withdrawn := fmt.Sprintf("HOLDER %d ", window); strings.Contains(fmt.Sprint(s.Commands()), withdrawn) {
		t.Error("the withdrawn request was sent")
	}
}

func TestWaiterKeepsPositionAcrossFailover(t *testing.T) {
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
				return head.Holder == before.Holder && head.Label != before.Label
			})
			p.Release()
			first(nil).Release()
			second(nil)
		})
	}
}

func TestWaiterLeavesServerWithoutLeader(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	isolated := testutil.Serve(t, func(args []string) string {
		if args[0] == "SEM.ACQUIRE" {
			return "+WAITING 3600000\r\n"
		}
		time.Sleep(10 * time.Millisecond)
		return "*2\r\n:1\r\n*0\r\n"
	})
	start(t.Context(), t, connect(t, isolated.Addr(), f.addr), Wait(time.Hour))
	testutil.Until(t, "the request arrives", func() bool { return len(isolated.Commands()) > 0 })
	isolated.SetHealth(down)
	f.await("waiters", 1)
}

func TestRetryTimeoutExcludesHealthyWait(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	network := f.proxy()
	c, advance := connectWithClock(t, network.Addr)
	waiter := start(t.Context(), t, c)
	for range 3 {
		testutil.Until(t, "the server has confirmed the wait", func() bool {
			c.waits.mu.Lock()
			defer c.waits.mu.Unlock()
			return len(c.waits.sent) == 1 && c.waits.unanswered == 0
		})
		state, _ := c.failover.current()
		advance(time.Minute)
		network.Break()
		testutil.Until(t, "the client reconnects", func() bool {
			now, _ := c.failover.current()
			return now.conn != nil && now.conn != state.conn
		})
	}
	p.Release()
	waiter(nil)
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

// A search through the other waits would make the cancellation of a flood quadratic.
func TestWithdrawingManyWaitsTakesLinearTime(t *testing.T) {
	const n = 100_000
	r, err := newRequest("s", nil)
	wantErr(t, err, nil)
	ws := newWaits(retryLimit{now: uptime}, newFailOpen(nil))
	all := make([]*wait, n)
	begin := time.Now()
	for i := range all {
		all[i] = newWait(r, 0)
		ws.add(all[i])
	}
	adding := time.Since(begin)

	for _, w := range slices.Backward(all) {
		ws.withdraw(w)
		wantErr(t, (<-w.outcome).err, errWithdrawn)
	}

	if withdrawing := time.Since(begin) - adding; withdrawing > 10*adding+2*time.Second {
		t.Errorf("adding took %v, but withdrawing took %v", adding, withdrawing)
	}
}

// connectToPeer connects waits to a server that the test plays. It must be called in a synctest bubble.
func connectToPeer(t *testing.T) (*waits, *peer) {
	begin := time.Now()
	now := func() time.Duration { return time.Since(begin) }
	ws := newWaits(retryLimit{now: now, timeout: DefaultRetryTimeout, attempts: 1}, newFailOpen(nil))
	conn, server := pipe(t)
	ws.connected(conn)
	return ws, server
}

// tryOnce adds a request that does not wait.
func tryOnce(t *testing.T, ws *waits, name, holder string) {
	r, err := newRequest(name, []Option{Holder(holder), Wait(0)})
	wantErr(t, err, nil)
	ws.add(newWait(r, ws.limit.now()))
}

func TestNewRequestDoesNotOvertakeRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, server := connectToPeer(t)
		tryOnce(t, ws, "s", "first")
		server.received()
		server.reply(down)

		tryOnce(t, ws, "s", "second")
		tryOnce(t, ws, "other", "third")

		wantEqual(t, "during the backoff", fmt.Sprint(server.received()), "[[SEM.ACQUIRE other HOLDER third DETAILS]]")
		time.Sleep(retryDelay)
		wantEqual(t, "after it", fmt.Sprint(server.received()),
			"[[SEM.ACQUIRE s HOLDER first DETAILS] [SEM.ACQUIRE s HOLDER second DETAILS]]")
	})
}

func TestResultBeforeItsReplyIsTolerated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, server := connectToPeer(t)
		tryOnce(t, ws, "s", "h")
		server.received()

		ws.onPoll([]any{int64(0), []any{[]any{"1", nil}}})
		server.reply("+WAITING 1000\r\n")

		wantEqual(t, "unanswered", ws.unanswered, 0)
	})
}
