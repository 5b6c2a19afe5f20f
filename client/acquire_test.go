package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/semservertest"
)

func TestAcquireErrors(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct, Holder("h"))
	start(t.Context(), t, f.direct)(ErrNoPermit)
	start(t.Context(), t, f.direct, Wait(time.Millisecond))(ErrNoPermit)
	start(t.Context(), t, f.direct, Permits(2))(ErrTooMany)
	start(t.Context(), t, f.direct, Permits(2), Holder("h"))(ErrConflict)
}

func TestAcquireRejectsMalformedGrant(t *testing.T) {
	for _, reply := range []string{"+OK\r\n", "*0\r\n", one, strings.Replace(granted, ":7", "+7", 1)} {
		if _, err := connect(t, scripted(t, reply).Addr()).Acquire(t.Context(), "s", FailOpen()); err == nil {
			t.Errorf("Acquire accepted %q", reply)
		}
	}
}

func TestGrantIsRenewedOnlyAfterLongWait(t *testing.T) {
	for waited, renewals := range map[time.Duration]int64{time.Minute: 0, 7 * time.Minute: 1} {
		t.Run(waited.String(), func(t *testing.T) {
			f := setup(t)
			first, c := acquire(t, f.direct, Persist()), connect(t, f.addr)
			advance := fakeClock(c)
			waiter := start(t.Context(), t, c, Wait(time.Hour), Lease(time.Hour))
			f.await("waiters", 1)
			advance(waited)
			first.Release()

			p := waiter(nil)
			wantEqual(t, "renewals", f.info("renewals"), renewals)
			wantEqual(t, "lease counts from before the wait", p.Remaining() < time.Hour-waited, renewals == 0)
		})
	}
}

func TestExpiredGrantIsNotReturned(t *testing.T) {
	p := acquire(t, connect(t, scripted(t, replayed, zero, granted).Addr()), Wait(time.Minute))
	wantEqual(t, "token", p.Token(), 7)
	start(t.Context(), t, connect(t, scripted(t, replayed, zero).Addr()))(ErrNotHeld)
}

func TestAcquireRecoversLostGrant(t *testing.T) {
	for name, options := range map[string][]Option{"random ID": nil, "waiting": {Wait(time.Minute)}} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			network := f.proxy()
			c := connect(t, network.Addr)
			acquire(t, c).Release() // opens a connection
			network.DropReplies()
			result := start(t.Context(), t, c, options...)
			f.await("in_use", 1)
			network.Break()
			network.Restore()

			p := result(nil)
			wantEqual(t, "Replayed", p.Replayed(), false)
			wantErr(t, p.Release(), nil)
		})
	}
}

func TestCanceledAcquireReleasesLateGrant(t *testing.T) {
	for name, option := range map[string]Option{"random ID": nil, "named": Holder("h")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			returned := make(chan struct{})
			s := testutil.Serve(t, func(args []string) string {
				if args[0] != "SEM.ACQUIRE" {
					return one
				}
				cancel()
				<-returned
				return granted
			})
			start(ctx, t, connect(t, s.Addr()), option)(context.Canceled)
			wantEqual(t, "commands before the reply", len(s.Commands()), 1)
			close(returned)
			testutil.Until(t, "the grant is released", func() bool { return strings.Contains(fmt.Sprint(s.Commands()), "SEM.RELEASE") })
		})
	}
}

func TestCancelRacingWithGrantLeaksNothing(t *testing.T) {
	f := setup(t)
	for _, options := range slices.Repeat([][]Option{nil, {Holder("h"), Exclusive()}}, 25) {
		first := acquire(t, f.direct)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			if p, err := f.direct.Acquire(ctx, "s", append(options, Wait(time.Minute), Persist())...); err == nil {
				p.Release()
			}
		})
		f.await("waiters", 1)
		wg.Go(func() { first.Release() })
		wg.Go(cancel)
		wg.Wait()
		f.await("in_use", 0)
	}
}

func TestFailedAcquireDoesNotReleaseSharedHolder(t *testing.T) {
	s := scripted(t, uncertain, zero)
	start(t.Context(), t, open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: -1}), Holder("h"))(ErrUnavailable)
	wantEqual(t, "commands", fmt.Sprint(s.Commands()), "[SEM.ACQUIRE s HOLDER h]")
}

func TestFailOpenAppliesOnlyToOutages(t *testing.T) {
	try := func(addr string, want error) *Permit {
		return start(t.Context(), t, open(t, Config{Addrs: []string{addr}, RetryTimeout: -1}), FailOpen())(want)
	}
	try(testutil.RejectingServer(t, "DENIED protected mode"), ErrRejected)
	try(scripted(t, "-NOAUTH log in\r\n").Addr(), &Error{Code: "NOAUTH"})

	p := try("/missing", nil)
	wantEqual(t, "Held, Token, Slot, Err", fmt.Sprint(p.Held(), p.Token(), p.Slot(), p.Err()), "false 0 -1 <nil>")
	wantErr(t, p.Outage(), ErrUnavailable)
	wantErr(t, p.Release(), nil)
}

func TestDoLimitsConcurrency(t *testing.T) {
	f := setup(t)
	c := open(t, Config{Addrs: []string{f.addr}, MaxConns: 1})
	var running atomic.Int64
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() {
			wantEqual(t, "Do", c.Do(t.Context(), "s", func(context.Context, *Permit) error {
				defer running.Add(-1)
				wantEqual(t, "running", running.Add(1), 1)
				time.Sleep(time.Millisecond)
				return nil
			}, Wait(time.Minute)), nil)
		})
	}
	wg.Wait()
	wantEqual(t, "releases", f.info("releases"), 100)
}

func TestDoReleasesAfterPanic(t *testing.T) {
	f := setup(t)
	defer func() {
		wantEqual(t, "panic", recover(), "boom")
		wantEqual(t, "in_use", f.info("in_use"), 0)
	}()
	f.direct.Do(t.Context(), "s", func(context.Context, *Permit) error { panic("boom") })
}

func TestDoReportsLostPermit(t *testing.T) {
	f := setup(t)
	err := f.direct.Do(t.Context(), "s", func(ctx context.Context, p *Permit) error {
		f.direct.Release(ctx, "s", p.Holder(), AnyToken)
		return errors.ErrUnsupported
	})
	wantErr(t, err, ErrNotHeld)
	wantErr(t, err, errors.ErrUnsupported)
}

func BenchmarkAcquireRelease(b *testing.B) {
	c := connect(b, semservertest.Start(b))
	for b.Loop() {
		acquire(b, c, Capacity(1)).Release()
	}
}
