package client

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestUnappliedCommandFailsOver(t *testing.T) {
	leaderless := scripted(t, noReply)
	leaderless.SetHealth(down)
	c := connect(t, "/missing", leaderless.Addr(), scripted(t, down).Addr(), scripted(t, "-SHUTDOWN x\r\n").Addr(),
		testutil.RejectingServer(t, "DENIED x"), scripted(t, one).Addr())
	_, err := c.Delete(t.Context(), "s", false)
	wantErr(t, err, nil)
	wantEqual(t, "current server", c.current.Load(), 5)
}

func TestLostReply(t *testing.T) {
	for _, lost := range []string{testutil.HangUp, uncertain} {
		_, err := connect(t, scripted(t, lost, one).Addr()).Delete(t.Context(), "s", true)
		wantErr(t, err, ErrUncertain)

		result, _ := connect(t, scripted(t, lost, zero).Addr()).Release(t.Context(), "s", "h", AnyToken)
		wantEqual(t, "Release", result, MaybeRemoved)

		c := open(t, Config{Addrs: []string{scripted(t, lost).Addr()}, RetryTimeout: -1})
		wantErr(t, c.Create(t.Context(), "s", 1, CreateOptions{}), ErrUncertain)
		_, err = c.Info(t.Context(), "s")
		wantErr(t, err, ErrUnavailable)
	}
}

func TestUnavailableNamesEveryServer(t *testing.T) {
	t.Parallel()
	leaderless, silent := scripted(t, down), scripted(t, noReply)
	c := open(t, Config{Addrs: []string{"/missing", leaderless.Addr(), silent.Addr()}, RetryTimeout: time.Millisecond})
	_, err := c.Info(t.Context(), "s")
	wantErr(t, err, ErrUnavailable)
	for _, addr := range c.config.Addrs {
		if !strings.Contains(err.Error(), addr+": ") {
			t.Errorf("error %q does not mention %s", err, addr)
		}
	}
}

func TestOnOutageIsCalledOnce(t *testing.T) {
	for timeout, want := range map[time.Duration]int{outageThreshold / 2: 0, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			begin, calls := time.Now(), 0
			c := open(t, Config{Addrs: []string{"/missing"}, RetryTimeout: timeout, OnOutage: func(error) { calls++ }})
			c.now = func() time.Duration { return time.Since(begin) }
			_, err := c.Info(t.Context(), "s")
			wantErr(t, err, ErrUnavailable)
			wantEqual(t, "calls", calls, want)
			wantEqual(t, "elapsed", c.now(), timeout)
		})
	}
}
