package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestNextServerIsAskedWhenOneDidCertainlyNothing(t *testing.T) {
	for _, first := range []string{"-CLUSTERDOWN no leader\r\n", "-SHUTDOWN stopping\r\n", "-ERR max number of clients reached\r\n"} {
		a, b := testutil.Serve(t, always(first)), testutil.Serve(t, always(say1))
		s := open(t, testutil.Patience, refusing(t), a.Addr(), b.Addr())

		got, err := s.Do(t.Context(), Command{Words: []any{"SEM.DELETE", "k"}, Once: true})

		if got != (Reply{Value: int64(1)}) || err != nil {
			t.Errorf("%q: got %v, %v, want 1 without a doubt", first, got, err)
		}
	}
}

func TestServerThatAnsweredIsAskedAgain(t *testing.T) {
	b := testutil.Serve(t, always(say1))
	s := open(t, testutil.Patience, refusing(t), b.Addr())
	for range 3 {
		if _, err := s.Do(t.Context(), Words("SEM.HELP")); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.current.Load(); got != 1 {
		t.Errorf("the server in use: got %d, want 1", got)
	}
}

func TestRefusalIsTheAnswer(t *testing.T) {
	a, b := testutil.Serve(t, always("-NOSEM no such semaphore\r\n")), testutil.Serve(t, always(say1))
	s := open(t, testutil.Patience, a.Addr(), b.Addr())

	_, err := s.Do(t.Context(), Words("SEM.INFO", "k"))

	var refused *Refusal
	if !errors.As(err, &refused) || refused.Code != "NOSEM" || refused.Error() != "NOSEM no such semaphore" {
		t.Errorf("got %v, want NOSEM", err)
	}
	if got := b.Asked(); len(got) != 0 {
		t.Errorf("the second server heard %q, want nothing", got)
	}
}

func TestEveryServerIsNamedWithItsOwnReason(t *testing.T) {
	dead, leaderless := refusing(t), testutil.Serve(t, always("-CLUSTERDOWN no leader\r\n"))
	for _, addrs := range [][]string{{dead, leaderless.Addr()}, {leaderless.Addr(), dead}} {
		_, err := open(t, 200*time.Millisecond, addrs...).Do(t.Context(), Words("SEM.HELP"))
		if !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		for _, want := range []string{dead + ": dial", leaderless.Addr() + ": CLUSTERDOWN no leader"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q in it", err, want)
			}
		}
	}
}

func TestLostAnswerLeavesADoubt(t *testing.T) {
	for _, lost := range []string{testutil.HangUp, "-UNCERTAIN holder w may hold\r\n"} {
		a := testutil.Serve(t, testutil.InTurn(lost, say0))
		s := open(t, testutil.Patience, a.Addr())

		got, err := s.Do(t.Context(), Words("SEM.RELEASE", "k", "w"))

		if got != (Reply{Value: int64(0), Doubtful: true}) || err != nil {
			t.Errorf("%q: got %v, %v, want 0 and a doubt", lost, got, err)
		}
	}
}

func TestWhatMustNotBeSentTwiceIsNot(t *testing.T) {
	a := testutil.Serve(t, testutil.InTurn(testutil.HangUp, say1))
	s := open(t, testutil.Patience, a.Addr())

	_, err := s.Do(t.Context(), Command{Words: []any{"SEM.DELETE", "k", "FORCE"}, Once: true})

	if !errors.Is(err, ErrUnknown) {
		t.Errorf("got %v, want ErrUnknown", err)
	}
	if got := a.Asked(); !slices.Equal(got, []string{"SEM.DELETE k FORCE"}) {
		t.Errorf("the server heard %q, want it once", got)
	}
}

func TestPatienceEnds(t *testing.T) {
	for _, c := range []struct {
		answer string
		want   error
	}{{"-CLUSTERDOWN no leader\r\n", ErrUnavailable}, {"", ErrUnknown}, {testutil.HangUp, ErrUnknown}} {
		a := testutil.Serve(t, always(c.answer))
		s := open(t, 300*time.Millisecond, a.Addr())
		began := time.Now()

		_, err := s.Do(t.Context(), Words("SEM.RELEASE", "k", "w"))

		if passed := time.Since(began); !errors.Is(err, c.want) || passed < 200*time.Millisecond || passed > testutil.Patience {
			t.Errorf("%q: got %v after %v, want %v after 300ms", c.answer, err, passed, c.want)
		}
	}
}

func TestRequestDoesNotWaitWhereThereIsNoSignOfLife(t *testing.T) {
	stopped, err := net.Listen("tcp", "127.0.0.1:0") // takes connections, and answers nothing
	if err != nil {
		t.Fatal(err)
	}
	defer stopped.Close()
	b := testutil.Serve(t, always(say1))
	s := open(t, 2*time.Second, stopped.Addr().String(), b.Addr())

	got, err := s.Do(t.Context(), Words("SEM.HELP"))

	if got != (Reply{Value: int64(1)}) || err != nil {
		t.Errorf("got %v, %v, want the answer of the other, without a doubt", got, err)
	}
}

func TestQuestionWithoutAnAnswerLeavesNoDoubt(t *testing.T) {
	a := testutil.Serve(t, testutil.InTurn(testutil.HangUp, say1))
	s := open(t, testutil.Patience, a.Addr())
	if got, err := s.Do(t.Context(), Question("SEM.CHECK", "k", "w", 7)); got.Doubtful || err != nil {
		t.Errorf("got %v, %v, want no doubt", got, err)
	}
	silent := testutil.Serve(t, always(""))
	impatient := open(t, 100*time.Millisecond, silent.Addr())
	if _, err := impatient.Do(t.Context(), Question("SEM.INFO", "k")); !errors.Is(err, ErrUnavailable) {
		t.Errorf("without any answer: got %v, want ErrUnavailable", err)
	}
}

func TestContextEndsARequestThatIsNotAnswered(t *testing.T) {
	a := testutil.Serve(t, always(""))
	s := open(t, time.Hour, a.Addr())
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error, 1)
	go func() {
		_, err := s.Do(ctx, Words("SEM.RELEASE", "k", "w"))
		failed <- err
	}()
	testutil.Await(t, func() error {
		if len(a.Asked()) == 0 {
			return errors.New("nothing was asked")
		}
		return nil
	})

	cancel()

	if err := <-failed; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

func TestClosedServersAreNotAsked(t *testing.T) {
	a := testutil.Serve(t, always(say1))
	s := open(t, testutil.Patience, a.Addr())
	s.Close()

	if _, err := s.Do(t.Context(), Words("SEM.HELP")); !errors.Is(err, errClosed) {
		t.Errorf("got %v, want errClosed", err)
	}
	if reach := s.Reach(t.Context()); reach[0].Err == nil {
		t.Errorf("reach: got %v, want an error", reach)
	}
}

func TestReadKeepsRefusalsApart(t *testing.T) {
	a := testutil.Serve(t, testutil.InTurn("-CLUSTERDOWN no leader\r\n", say0, say1, "-NOSEM no such semaphore\r\n", say1))
	s := open(t, testutil.Patience, a.Addr())

	got, err := s.Read(t.Context(), []any{"A"}, []any{"B"}, []any{"C"})

	// The first pipeline ends at the CLUSTERDOWN; its other replies are not used.
	if err != nil || fmt.Sprint(got) != "[NOSEM no such semaphore 1 1]" {
		t.Errorf("got %v, %v, want a refusal and two values", got, err)
	}
}

func TestReachTellsWhoAnswers(t *testing.T) {
	a := testutil.Serve(t, always("+PONG\r\n"))
	s := open(t, testutil.Patience, a.Addr(), refusing(t))

	got := s.Reach(t.Context())

	if got[0].Err != nil || got[1].Err == nil {
		t.Errorf("got %v, want that the first answers and the second does not", got)
	}
}
