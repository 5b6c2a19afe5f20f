package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

const protected = "DENIED semserver is running in protected mode"

func TestServerThatTurnsUsAwayIsHeard(t *testing.T) {
	for _, s := range []struct {
		words    string
		patience time.Duration
		want     error
	}{
		{protected, 1000 * testutil.Patience, ErrTurnedAway}, // it will not change: in time, or the test does not end
		{"ERR max number of clients reached", 200 * time.Millisecond, ErrUnavailable},
	} {
		c := opened(t, Config{Addrs: []string{testutil.RejectingServer(t, s.words)}, Patience: s.patience, Name: "test"})
		_, called := c.Call(t.Context(), "SEM.INFO", "k")
		_, acquired := c.Acquire(t.Context(), "k", Wait(time.Minute))

		for _, err := range []error{called, acquired} {
			if !errors.Is(err, s.want) || !strings.Contains(err.Error(), s.words) {
				t.Errorf("got %v, want %q for %q", err, s.want, s.words)
			}
		}
	}
}

func TestWorkGoesOnWithoutAPermitInAnOutageAlone(t *testing.T) {
	const full = "ERR max number of clients reached"
	for addr, want := range map[string]error{
		testutil.RejectingServer(t, protected):                                            ErrTurnedAway,
		testutil.Serve(t, testutil.InTurn("-NOAUTH Authentication required.\r\n")).Addr(): &Error{Code: "NOAUTH"},
		testutil.RejectingServer(t, full):                                                 nil,
	} {
		c := opened(t, Config{Addrs: []string{addr}, Patience: -1})

		p, err := c.Acquire(t.Context(), "k", WhenUnavailable(FailOpen))

		switch {
		case want != nil && !errors.Is(err, want):
			t.Errorf("got %v, want %v", err, want)
		case want == nil && (err != nil || p.Guarded() || !errors.Is(p.Outage(), ErrUnavailable) || !strings.Contains(p.Outage().Error(), full)):
			t.Errorf("got %v, %v, want a permit that is not guarded, and why", p, err)
		}
	}
}

func TestServerThatTakesUsIsFoundBehindOneThatDoesNot(t *testing.T) {
	second := testutil.Serve(t, testutil.InTurn(":1\r\n"))
	c := opened(t, Config{Addrs: []string{testutil.RejectingServer(t, protected), second.Addr()}})

	if got, err := c.Call(t.Context(), "SEM.INFO", "k"); got != int64(1) || err != nil {
		t.Errorf("got %v, %v; want the answer of the second", got, err)
	}
}
