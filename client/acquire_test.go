package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func TestAcquireErrors(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct, Holder("h"))
	start(t.Context(), t, f.direct, Wait(0))(ErrNoPermit)
	start(t.Context(), t, f.direct, Wait(time.Millisecond))(ErrNoPermit)
	start(t.Context(), t, f.direct, Permits(2))(ErrTooMany)
	start(t.Context(), t, f.direct, Permits(2), Holder("h"))(ErrConflict)
}

func TestAcquireRejectsMalformedGrant(t *testing.T) {
	for _, reply := range []string{"+OK\r\n", "*0\r\n", strings.Replace(granted, ":7", "+7", 1)} {
		if _, err := connect(t, scripted(t, reply).Addr()).Acquire(t.Context(), "s", FailOpen()); err == nil {
			t.Errorf("Acquire accepted %q", reply)
		}
	}
}

func TestGrantIsRenewedOnlyAfterLongWait(t *testing.T) {
	for waited, renewals := range map[time.Duration]int64{time.Minute: 0, 7 * time.Minute: 1} {
		t.Run(waited.String(), func(t *testing.T) {
			f := setup(t)
			first := acquire(t, f.direct, Lease(Forever))
			c, advance := connectWithClock(t, f.addr)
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

func TestOnlyTheAdoptionOfAGrantNamesALength(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		reply string
		want  string
	}{
		{replayed, "SEM.RENEW s h LEASE 60000 TOKEN 6 DETAILS"},
		{strings.Replace(granted, ":60000", ":0", 1), "SEM.RENEW s h TOKEN 7 DETAILS"}, // nothing is left of its lease
	} {
		s := scripted(t, tt.reply, minute)

		acquire(t, connect(t, s.Addr()), Holder("h"), Lease(time.Minute))

		wantEqual(t, "renewal", s.Commands()[1], tt.want)
	}
}

func TestExpiredGrantIsNotReturned(t *testing.T) {
	p := acquire(t, connect(t, scripted(t, replayed, notHeld, granted).Addr()), Wait(time.Minute))
	wantEqual(t, "token", p.Token(), 7)
	start(t.Context(), t, connect(t, scripted(t, replayed, notHeld).Addr()), Wait(0))(ErrNoPermit)
}

func TestAcquireRecoversLostGrant(t *testing.T) {
	for name, options := range map[string][]Option{"one try": {Wait(0)}, "waiting": nil, "exclusive": {Holder("h"), Exclusive()}} {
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
			if p, err := f.direct.Acquire(ctx, "s", append(options, Wait(time.Minute), Lease(Forever))...); err == nil {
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
	c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: -1})
	start(t.Context(), t, c, Holder("h"), Wait(0))(ErrUnavailable)
	c.Close() // waits for the cleanup
	wantEqual(t, "commands", fmt.Sprint(s.Commands()), "[SEM.ACQUIRE s HOLDER h DETAILS]")
}

func TestFailedTakeoverDoesNotRelease(t *testing.T) {
	s := scripted(t, uncertain, zero)
	c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: -1})
	start(t.Context(), t, c, Holder("h"), Takeover(), Wait(0))(ErrUnavailable)
	c.Close() // waits for the cleanup
	wantEqual(t, "number of commands", len(s.Commands()), 1)
}

func TestContextOfAcquireLimitsOnlyTheWait(t *testing.T) {
	type key struct{}
	f := setup(t)
	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	p := start(ctx, t, f.direct)(nil)
	waiter := start(ctx, t, f.direct)
	f.await("waiters", 1)

	cancel()

	waiter(context.Canceled)
	wantEqual(t, "waiters", f.info("waiters"), 0)
	wantErr(t, p.Err(), nil)
	wantEqual(t, "value", p.Context().Value(key{}), "value")
}

func TestContextOfDoCoversTheWork(t *testing.T) {
	f := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	err := f.direct.Do(ctx, "s", func(ctx context.Context, _ *Permit) error {
		cancel()
		return ctx.Err()
	})
	wantErr(t, err, context.Canceled)
	wantEqual(t, "in_use", f.info("in_use"), 0)
}

func TestNoPermitSaysWhenToRetry(t *testing.T) {
	f := setup(t)
	f.direct.Pause(t.Context(), "s", time.Hour)
	for _, wait := range []time.Duration{0, time.Millisecond} {
		_, err := f.direct.Acquire(t.Context(), "s", Wait(wait))
		noPermit, ok := errors.AsType[*NoPermitError](err)
		if !ok || noPermit.RetryAfter.Round(time.Hour) != time.Hour {
			t.Errorf("Wait(%v): error = %v, want a retry in an hour", wait, err)
		}
	}
}

func TestQueueFullIsAKindOfNoPermit(t *testing.T) {
	_, err := connect(t, scripted(t, "-QUEUEFULL x\r\n").Addr()).Acquire(t.Context(), "s")
	wantErr(t, err, ErrQueueFull)
	wantErr(t, err, ErrNoPermit)
}

// Without permission for SEM.CANCEL, the wait stays in the queue until it is granted.
func TestWaitThatCannotBeCanceledReleasesItsGrant(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.acl")
	wantErr(t, os.WriteFile(file, []byte("user default on nopass ~* +@all -sem.cancel\n"), 0o600), nil)
	f := setup(t, semservertest.ACLFile(file))
	p := acquire(t, f.direct)
	ctx, cancel := context.WithCancel(t.Context())
	waiter := start(ctx, t, f.direct, Lease(Forever))
	f.await("waiters", 1)

	cancel()
	waiter(context.Canceled)
	p.Release()

	f.await("releases", 2)
}

func TestDoLimitsConcurrency(t *testing.T) {
	f := setup(t)
	c := connect(t, f.addr)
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
		f.direct.Release(ctx, "s", p.Holder(), AnyToken, ReleaseOptions{})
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

func TestDoDoesNotStartWorkAfterItsLease(t *testing.T) {
	var advance func(time.Duration)
	ready := make(chan struct{})
	replies := testutil.Replies(replayed, minute, one)
	c, advance := connectWithClock(t, testutil.Serve(t, func(args []string) string {
		<-ready
		if args[0] == "SEM.RENEW" {
			advance(time.Minute)
		}
		return replies(args)
	}).Addr())
	close(ready)

	err := c.Do(t.Context(), "s", func(context.Context, *Permit) error {
		t.Error("the work started")
		return nil
	})

	wantErr(t, err, ErrNotRenewed)
}

func TestFirstRenewalOvertakesFloodOfCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, server := pipe(t)
		for range 2 * window {
			send(conn, ordinary, "SEM.CANCEL")
		}
		server.received()
		f := &failover{ctx: t.Context(), limit: retryLimit{now: uptime}, state: failoverState{conn: conn}}
		c := &Client{failover: f}

		go c.restartLease(t.Context(), &request{name: "s", holder: "h"}, 7, 0)

		wantEqual(t, "next command", fmt.Sprint(server.received()), "[[SEM.RENEW s h TOKEN 7 DETAILS]]")
	})
}

func TestExclusiveLeavesOtherGrantAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct, Holder("h"), Exclusive(), Lease(time.Hour))
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))(ErrHolderInUse)
	wantEqual(t, "renewals", f.info("renewals"), 0)
	wantErr(t, p.Release(), nil)
}

func TestExclusiveLeavesOtherWaiterAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	first := start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))
	f.await("waiters", 1)
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))(ErrHolderInUse)
	p.Release()
	first(nil)
}

func TestExclusiveRetryLeavesOtherGrantAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct, Holder("h"), Exclusive())
	lossy := scripted(t, testutil.HangUp)
	start(t.Context(), t, connect(t, lossy.Addr(), f.addr), Holder("h"), Exclusive())(ErrHolderInUse)
	wantErr(t, p.Release(), nil)
}

func TestExclusiveKeepsLabel(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Label("backup"))
	f.await("waiters", 1)
	wantEqual(t, "label", f.head().Label, "backup")
}

func TestTakeoverEndsExclusiveWait(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	first := start(t.Context(), t, f.direct, Holder("h"), Exclusive())
	f.await("waiters", 1)
	second := start(t.Context(), t, f.direct, Holder("h"), Takeover())
	first(ErrHolderInUse)
	p.Release()
	second(nil)
}

func TestCleanupIsKeptOnlyForARandomHolderID(t *testing.T) {
	for name, options := range map[string][]Option{
		"random":    nil,
		"exclusive": {Holder("h"), Exclusive()},
		"takeover":  {Holder("h"), Takeover()},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			network := f.proxy()
			c := open(t, Config{Addrs: []string{network.Addr}, RetryTimeout: -1})
			wantErr(t, c.Ready(t.Context()), nil)
			network.DropReplies()
			roundTrips := network.RoundTrips()
			result := start(t.Context(), t, c, append(options, Lease(time.Hour))...)
			f.await("in_use", 1)

			// The server would revoke a grant that it could not send.
			testutil.Until(t, "the grant is sent", func() bool { return network.RoundTrips() > roundTrips })

			network.Shut()
			result(ErrUnavailable)

			wantEqual(t, "released", f.isFreeAfterOutage(c, network), name == "random")
		})
	}
}
