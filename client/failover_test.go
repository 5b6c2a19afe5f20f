package client

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestUnappliedCommandFailsOver(t *testing.T) {
	leaderless := scripted(t, zero)
	leaderless.SetHealth(down)
	c := connect(t, "/missing", leaderless.Addr(), scripted(t, down).Addr(), scripted(t, "-SHUTDOWN x\r\n").Addr(),
		testutil.RejectingServer(t, "DENIED x"), scripted(t, one).Addr())
	deleted, err := c.Delete(t.Context(), "s", false)
	wantErr(t, err, nil)
	wantEqual(t, "deleted", deleted, true)
}

func TestLostReply(t *testing.T) {
	for _, lost := range []string{testutil.HangUp, uncertain} {
		_, err := connect(t, scripted(t, lost, one).Addr()).Delete(t.Context(), "s", true)
		wantErr(t, err, ErrUncertain)

		result, _ := connect(t, scripted(t, lost, zero).Addr()).Release(t.Context(), "s", "h", 7, ReleaseOptions{})
		wantEqual(t, "Release", result, MaybeRemoved)

		c := open(t, Config{Addrs: []string{scripted(t, lost).Addr()}, RetryTimeout: -1})
		wantErr(t, c.Create(t.Context(), "s", 1, CreateOptions{}), ErrUncertain)
		_, err = c.Info(t.Context(), "s")
		wantErr(t, err, ErrUnavailable)
	}
}

func TestUnavailableNamesEveryServer(t *testing.T) {
	t.Parallel()
	leaderless := scripted(t, zero)
	leaderless.SetHealth(down)
	silent := scripted(t, zero)
	silent.SetHealth("")
	addrs := []string{"/missing", leaderless.Addr(), silent.Addr()}
	c := open(t, Config{Addrs: addrs, RetryTimeout: time.Millisecond})
	_, err := c.Info(t.Context(), "s")
	wantErr(t, err, ErrUnavailable)
	for _, addr := range addrs {
		if !strings.Contains(err.Error(), addr+": ") {
			t.Errorf("error %q does not mention %s", err, addr)
		}
	}
}

func TestOnOutageIsCalledOnce(t *testing.T) {
	for timeout, want := range map[time.Duration]int{outageThreshold / 2: 0, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			calls := 0
			config := Config{Addrs: []string{"/missing"}, RetryTimeout: timeout, OnOutage: func(error) { calls++ }}
			c := openInBubble(t, config)
			_, err := c.Info(t.Context(), "s")
			wantErr(t, err, ErrUnavailable)
			wantEqual(t, "calls", calls, want)
			wantEqual(t, "elapsed", time.Since(begin), timeout)
		})
	}
}

// openInBubble returns a client that runs on the clock of package synctest.
func openInBubble(t *testing.T, config Config) *Client {
	begin := time.Now()
	config.Logger = slog.New(slog.DiscardHandler)
	c, err := newClient(config, func() time.Duration { return time.Since(begin) })
	wantErr(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestNewRequestsFailQuicklyInOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openInBubble(t, Config{Addrs: []string{"/missing"}})
		_, err := c.Acquire(t.Context(), "s")
		wantErr(t, err, ErrUnavailable)

		begin := time.Now()
		_, err = c.Acquire(t.Context(), "s")
		wantErr(t, err, ErrUnavailable)
		_, err = c.Info(t.Context(), "s")
		wantErr(t, err, ErrUnavailable)
		if took := time.Since(begin); took > 2*outageGrace {
			t.Errorf("two requests took %v", took)
		}
	})
}

// The server passes the handshake each time, so the client never declares an outage.
func TestAcquireGivesUpOnServerThatNeverAnswersIt(t *testing.T) {
	for _, reply := range []string{testutil.HangUp, down} {
		c := open(t, Config{Addrs: []string{scripted(t, reply).Addr()}, RetryTimeout: 200 * time.Millisecond})
		start(t.Context(), t, c)(ErrUnavailable)
	}
}
