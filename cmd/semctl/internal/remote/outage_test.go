package remote

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestOutageIsToldOnceBeforeItEnds(t *testing.T) {
	t.Parallel()
	addr := refusing(t)
	told := 0
	s := Open(Config{Addrs: []string{addr}, Patience: testutil.Patience, OnOutage: func(why error) {
		if told++; told > 1 {
			return
		}
		if !errors.Is(why, ErrUnavailable) {
			t.Errorf("got %v told, want ErrUnavailable", why)
		}
		time.AfterFunc(5*pause, func() { // there are more attempts in vain
			l, err := net.Listen("tcp", addr)
			if err != nil {
				t.Error(err)
				return
			}
			testutil.ServeOn(t, l, always(say1))
		})
	}})
	defer s.Close()

	got, err := s.Do(t.Context(), Words("SEM.HELP"))

	if err != nil || got.Value != any(int64(1)) || told != 1 {
		t.Errorf("got %v, %v, and the outage told %d times, want 1 and once", got, err, told)
	}
}

func TestNobodyIsToldOfAnOutageBeforeEveryServerWasAsked(t *testing.T) {
	t.Parallel()
	silent, second := testutil.Serve(t, always("")), testutil.Serve(t, always(say1))
	silent.SayInfo("")
	s := Open(Config{Addrs: []string{silent.Addr(), second.Addr()}, Patience: 3 * worthTelling, OnOutage: func(why error) {
		t.Errorf("told of %v", why)
	}})
	defer s.Close()

	// On a slow machine the second one may not answer in time either; then there is no time left to tell.
	_, _ = s.Do(t.Context(), Words("SEM.HELP"))
}
