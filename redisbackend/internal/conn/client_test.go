package conn

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestEachCallGetsItsOwnReply(t *testing.T) {
	s, c := openServer(t)
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			for j := range 100 {
				want := fmt.Sprint(i, "\x00\r\n", j)
				call := wrapped("k", "ECHO", want)
				if err := run(c, call); err != nil || call.reply != want {
					t.Errorf("got %q, %v, want %q", call.reply, err, want)
				}
			}
		})
	}
	wg.Wait()
	if got := c.Redis().PoolStats().TotalConns; got > maxSenders+1 {
		t.Errorf("got %d connections, want at most one per sender and one for health checks", got)
	}
	if list := do(t, s, "CLIENT", "LIST"); !strings.Contains(list, " name=semserver ") {
		t.Errorf("no connection has our name:\n%s", list)
	}
	if got, want := c.Version(), s.Field("redis_version"); got != want {
		t.Errorf("Version() = %q, want %q", got, want)
	}
}

func TestPipelineLimits(t *testing.T) {
	_, c := openServer(t)
	for _, tt := range []struct{ calls, payload, want int }{
		{16, 1, 16},
		{1000, 1, maxPipelineCalls},
		{16, maxPipelineBytes / 4, 4},
	} {
		var calls []Call
		var inFlight, largest int
		for range tt.calls {
			call := wrapped("k", "ECHO", make([]byte, tt.payload))
			call.onArgs = func(int64) { inFlight++; largest = max(largest, inFlight) }
			call.onDone = func() { inFlight-- }
			calls = append(calls, call)
		}
		c.Submit(calls...)
		for _, call := range calls {
			must(t, <-call.(*testCall).done)
		}
		if largest != tt.want {
			t.Errorf("%+v: the largest pipeline had %d calls", tt, largest)
		}
	}
}

func TestErrorAffectsOnlyItsCall(t *testing.T) {
	_, c := openServer(t)
	missing, good, refused, crashed := fcall("missing", "k"), incr("n"), fcall("refuse", "k"), fcall("crash", "k")
	c.Submit(missing, good, refused, crashed)
	wantOutcome(t, <-missing.done, "unavailable", "Function not found")
	wantOutcome(t, <-good.done, "ok", "")
	wantOutcome(t, <-refused.done, "rejected", "WRONGTYPE not a list")
	wantOutcome(t, <-crashed.done, "unknown", "WRONGTYPE")
}

func TestDoneMaySubmit(t *testing.T) {
	_, c := openServer(t)
	first, second := incr("n"), incr("n")
	first.onDone = func() { c.Submit(second) }
	must(t, run(c, first))
	must(t, <-second.done)
}

func TestSendUsesItsCallerAndHandsOverTheRest(t *testing.T) {
	_, p, c := openProxy(t)
	first := incr("n")
	second := incr("n")
	first.onDone = func() { c.Submit(second) }
	second.onArgs = func(int64) { p.Silence() } // a Send that went on to this call would not return

	c.Send(first, time.Now().Add(time.Hour))
	if len(first.done) == 0 {
		t.Fatal("Send has returned before its call was done")
	}
	must(t, <-first.done)

	// The master is not idle now, so another sender takes this call.
	third := incr("n")
	sending := make(chan struct{})
	third.onArgs = func(int64) { close(sending) }
	c.Send(third, time.Now().Add(time.Hour))
	<-sending
}

func TestBlockingCommandsDoNotDelayCalls(t *testing.T) {
	s, c := openServer(t)
	const blocked = 12
	var wg sync.WaitGroup
	for range blocked {
		wg.Go(func() { c.Redis().Do(t.Context(), "BLMOVE", "list", "list", "LEFT", "LEFT", 0) })
	}
	testutil.Until(t, "all commands block", func() bool { return s.Field("blocked_clients") == strconv.Itoa(blocked) })
	must(t, run(c, incr("n")))
	do(t, s, "RPUSH", "list", "x")
	wg.Wait()
	if got := c.Redis().PoolStats().TotalConns; got >= blocked {
		t.Errorf("%d connections stay open, want about %d", got, maxIdleConns)
	}
}

func TestCloseDoesNotWaitForRedis(t *testing.T) {
	_, p, c := openProxy(t, func(o *Options) { o.Channels = map[string]func(string){"news": nil} })
	p.Silence()
	call, sending := incr("n"), make(chan struct{})
	call.onArgs = func(int64) { close(sending) }
	c.Submit(call)
	<-sending
	closePromptly(t, c)
}

func closePromptly(t *testing.T, c *Client) {
	t.Helper()
	closed := make(chan struct{})
	go func() { c.Close(); close(closed) }()
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Fatal("Close did not return")
	}
}
