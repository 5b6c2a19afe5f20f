package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func TestPermitMatchesServerState(t *testing.T) {
	f := setup(t)
	f.direct.Resize(t.Context(), "s", 8, Settings{Lease: new(time.Hour)})
	p := acquire(t, f.direct, Permits(3))
	live, _ := f.direct.Check(t.Context(), p.Name(), p.Holder(), p.Token())
	wantEqual(t, "Check", live, true)
	wantEqual(t, "Slots", fmt.Sprint(p.Slots()), "[{0 2}]")
	wantEqual(t, "Lease", p.Lease(), time.Hour)

	wantErr(t, errors.Join(p.Release(), p.Release()), nil)
	wantErr(t, p.Err(), ErrReleased)
	wantEqual(t, "in_use", f.info("in_use"), 0)
}

func TestPermitExpiresDuringPause(t *testing.T) {
	for _, check := range []func(*Permit) error{(*Permit).Err, (*Permit).Release, detach} {
		c, advance := connectWithClock(t, scripted(t, granted, one).Addr())
		p := acquire(t, c, FailOpen()) // a pause is not an outage
		advance(time.Minute - semaphore.LeaseMargin(time.Minute))
		wantErr(t, check(p), ErrNotRenewed)
		wantErr(t, context.Cause(p.Context()), ErrNotRenewed)
	}
}

func TestReleaseAfterLostReplySucceeds(t *testing.T) {
	p := acquire(t, connect(t, scripted(t, granted, testutil.HangUp, zero).Addr()))
	wantErr(t, p.Release(), nil)
}

func TestTakeover(t *testing.T) {
	f := setup(t)
	old := acquire(t, f.direct, Holder("h"))
	p := acquire(t, f.direct, Holder("h"), Takeover())
	wantErr(t, old.Release(), ErrNotHeld)
	wantErr(t, p.Release(), nil)
}

func detach(p *Permit) error {
	_, err := p.Detach()
	return err
}

func TestDetach(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct, Lease(Forever))
	wantEqual(t, "Remaining", p.Remaining(), Forever)
	wantErr(t, errors.Join(detach(p), p.Release()), nil)
	wantErr(t, detach(p), ErrReleased)
	again := acquire(t, f.direct, Holder(p.Holder()))
	wantEqual(t, "Replayed", again.Replayed(), true)
	wantEqual(t, "Token", again.Token(), p.Token())
}

func TestDetachWaitsForPendingRenewal(t *testing.T) {
	t.Parallel()
	renewing := make(chan struct{})
	var replied atomic.Bool
	c, advance := connectWithClock(t, testutil.Serve(t, func(args []string) string {
		if args[0] == "SEM.ACQUIRE" {
			return granted
		}
		close(renewing)
		time.Sleep(50 * time.Millisecond)
		replied.Store(true)
		return minute
	}).Addr())
	p := acquire(t, c)
	advance(20 * time.Second)
	<-renewing
	wantErr(t, detach(p), nil)
	wantEqual(t, "renewal finished", replied.Load(), true)
}

func TestReleaseAt(t *testing.T) {
	f := setup(t)
	wantErr(t, acquire(t, f.direct).ReleaseAt(t.Context(), time.Now()), nil)
	wantErr(t, acquire(t, f.direct).ReleaseAt(t.Context(), time.Now().Add(time.Hour)), nil)
	expiry := time.Duration(f.info("next_expiry_ms")) * time.Millisecond
	wantEqual(t, "lease", expiry.Round(time.Minute), time.Hour)
}

func TestReleaseAtRenewsWhileLeaseIsTooLong(t *testing.T) {
	s := scripted(t, granted, "-ERR LEASE exceeds MAXLEASE\r\n", renewed(30*time.Millisecond, LeaseNone), minute)
	p := acquire(t, connect(t, s.Addr()), Holder("h"))
	wantErr(t, p.ReleaseAt(t.Context(), time.Now().Add(time.Minute)), nil)
	if got := s.Commands(); len(got) != 4 || got[2] != "SEM.RENEW s h TOKEN 7 DETAILS" {
		t.Errorf("commands = %q, want a plain renewal between two with LEASE", got)
	}
}

func TestForgottenPermitIsReportedAndRenewed(t *testing.T) {
	f := setup(t)
	var log testutil.LogBuffer
	c, advance := openWithClock(t, Config{Addrs: []string{f.addr}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	acquire(t, c, Holder("released")).Release()
	work := acquire(t, c, Holder("forgotten"), Lease(time.Minute)).Context()

	testutil.Until(t, "the client warns", func() bool {
		runtime.GC()
		return log.Count("semaphore=s holder=forgotten") > 0
	})
	advance(20 * time.Second)

	f.await("renewals", 1)
	wantErr(t, work.Err(), nil)
	wantEqual(t, "warnings", log.Count("WARN"), 1)
}

func TestFirstCallAfterPauseCancelsTheWork(t *testing.T) {
	for name, call := range map[string]func(*Permit){
		"Token":     func(p *Permit) { p.Token() },
		"Context":   func(p *Permit) { p.Context() },
		"Lost":      func(p *Permit) { p.Lost() },
		"Remaining": func(p *Permit) { p.Remaining() },
	} {
		c, advance := connectWithClock(t, scripted(t, granted).Addr())
		p := acquire(t, c)
		work := p.Context()
		advance(time.Minute)

		call(p)

		wantEqual(t, "work is canceled after "+name, work.Err() != nil, true)
	}
}

func TestNoTimeRemainsAfterRelease(t *testing.T) {
	p := acquire(t, setup(t).direct, Lease(Forever))
	wantErr(t, p.Release(), nil)
	wantEqual(t, "Remaining", p.Remaining(), 0)
}

func TestReleaseAsyncComesBeforeTheNextAcquire(t *testing.T) {
	f := setup(t)
	for range 200 {
		acquire(t, f.direct, Wait(0)).ReleaseAsync()
	}
	f.await("in_use", 0)

	for range 200 {
		p := acquire(t, f.direct)
		wantEqual(t, "the request had to wait", p.state.grant.queued, false)
		p.ReleaseAsync()
	}
	f.await("in_use", 0)
}

func TestGrantRecordsThatItsRequestWaited(t *testing.T) {
	f := setup(t)
	first := acquire(t, f.direct)
	finish := start(t.Context(), t, f.direct)
	f.await("waiters", 1)

	first.ReleaseAsync()

	second := finish(nil)
	wantEqual(t, "queued", second.state.grant.queued, true)
	wantErr(t, second.Release(), nil)
}

func TestReleaseAsyncDoesNotWaitButCloseDoes(t *testing.T) {
	f := setup(t)
	network := f.proxy()
	c := connect(t, network.Addr)
	p := acquire(t, c, Lease(Forever))

	network.Silence()
	p.ReleaseAsync()
	wantEqual(t, "in_use", f.info("in_use"), 1)

	network.Restore()
	c.Close()
	f.await("in_use", 0)
}

func TestReleaseAsyncLogsACostThatItCannotSettle(t *testing.T) {
	for name, reply := range map[string]string{"outage": down, "expired": zero} {
		t.Run(name, func(t *testing.T) {
			var log testutil.LogBuffer
			c := open(t, Config{
				Addrs:        []string{scripted(t, granted, reply).Addr()},
				RetryTimeout: 2 * time.Second,
				Logger:       slog.New(slog.NewTextHandler(&log, nil)),
			})
			p := acquire(t, c, Wait(0), Group("acme"))

			p.Settle(3)
			p.ReleaseAsync()

			testutil.Until(t, "the cost is logged", func() bool { return strings.Contains(log.String(), "group=acme cost=3") })
		})
	}
}

func TestReleaseAsyncIsRepeatedAfterATemporaryError(t *testing.T) {
	t.Parallel()
	server := scripted(t, granted, down, one)
	p := acquire(t, connect(t, server.Addr()), Wait(0))

	p.Settle(3)
	p.ReleaseAsync()

	testutil.Until(t, "the release is repeated", func() bool { return len(server.Commands()) == 3 })
	want := "SEM.RELEASE s " + p.Holder() + " TOKEN 7 COST 3"
	wantEqual(t, "first release", server.Commands()[1], want)
	wantEqual(t, "second release", server.Commands()[2], want)
}

func TestRepeatedReleaseAsyncShowsALossOnlyIfTheFirstAttemptDidNothing(t *testing.T) {
	t.Parallel()
	for first, wantLost := range map[string]bool{down: true, denied: true, uncertain: false} {
		server := scripted(t, granted, first, zero)
		c := connect(t, server.Addr())
		p := acquire(t, c, Wait(0))

		p.ReleaseAsync()
		testutil.Until(t, "the release is repeated", func() bool { return len(server.Commands()) == 3 })
		c.Close() // waits for the reply

		wantEqual(t, "lost after "+first, errors.Is(p.Err(), ErrNotHeld), wantLost)
	}
}

func TestOnlyAReleaseThatCannotEndOtherWorkIsKept(t *testing.T) {
	inAnHour := time.Now().Add(time.Hour)
	for name, tt := range map[string]struct {
		options []Option
		lost    bool
		end     func(*Permit)
		kept    bool
	}{
		"Release":              {end: func(p *Permit) { p.Release() }, kept: true},
		"ReleaseAsync":         {end: (*Permit).ReleaseAsync, kept: true},
		"ReleaseAt now":        {end: func(p *Permit) { p.ReleaseAt(t.Context(), time.Now()) }, kept: true},
		"ReleaseAt later":      {end: func(p *Permit) { p.ReleaseAt(t.Context(), inAnHour) }},
		"ReleaseAt after loss": {end: func(p *Permit) { p.ReleaseAt(t.Context(), inAnHour) }, lost: true},
		"Detach after loss":    {end: func(p *Permit) { p.Detach() }, lost: true},
		"own holder ID":        {end: func(p *Permit) { p.Release() }, options: []Option{Holder("h"), Exclusive()}},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			network := f.proxy()
			c, advance := openWithClock(t, Config{Addrs: []string{network.Addr}, RetryTimeout: -1})
			p := acquire(t, c, append(tt.options, Lease(time.Hour))...)
			network.Shut()
			if tt.lost {
				advance(time.Hour)
			}

			tt.end(p)

			wantEqual(t, "released", f.isFreeAfterOutage(c, network), tt.kept)
		})
	}
}
