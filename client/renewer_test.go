package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func TestRenewer(t *testing.T) {
	const length, hour = 30 * time.Second, time.Hour
	const fail, hang = -1, -2
	usable := length - semaphore.LeaseMargin(length)
	always := func(d time.Duration) func(time.Duration) time.Duration {
		return func(time.Duration) time.Duration { return d }
	}
	for name, tt := range map[string]struct {
		reply    func(now time.Duration) time.Duration // a lease, fail or hang
		suspend  time.Duration                         // after the first second
		maxHold  time.Duration                         // or 0
		want     error
		from, to time.Duration // when the renewals end
		attempts int           // 0 means any number
	}{
		"renews at a third": {reply: always(length), from: hour - 1, to: hour, attempts: 359},
		"server fails":      {reply: always(fail), want: ErrNotRenewed, from: usable, to: usable, attempts: 33},
		"server hangs":      {reply: always(hang), want: ErrNotRenewed, from: usable, to: usable, attempts: 13},
		"not held":          {reply: always(0), want: ErrNotHeld, from: length / 3, to: length / 3},
		"short suspend":     {reply: always(length), suspend: 27 * time.Second, from: hour, to: 2 * hour},
		"long suspend":      {reply: always(length), suspend: usable - time.Second, want: ErrNotRenewed, from: usable, to: length - 1},
		"short outage": {from: hour - 1, to: hour, reply: func(now time.Duration) time.Duration {
			if now < 29*time.Second {
				return fail
			}
			return length
		}},
		"MAXHOLD": {reply: always(length), maxHold: time.Minute, want: ErrMaxHold, from: 59 * time.Second, to: time.Minute - 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin, attempts := time.Now(), 0
				now := func() time.Duration {
					if d := time.Since(begin); d <= time.Second {
						return d
					}
					return time.Since(begin) + tt.suspend
				}
				clock := newAlarmClock(now)
				r := newRenewer(lease{length: length}, clock, func(ctx context.Context) (lease, error) {
					attempts++
					l := lease{start: now(), length: tt.reply(now()), reason: LeaseNone}
					if tt.maxHold > 0 && l.start+l.length > tt.maxHold {
						l.length = tt.maxHold - l.start
						l.reason = LeaseMaxHold
					}
					if l.length == hang {
						<-ctx.Done()
					}
					if l.length < 0 {
						return lease{}, ErrUnavailable
					}
					return l, nil
				})
				defer clock.close()
				var loss error
				var ended time.Duration
				done := make(chan struct{})
				onLoss := func(reason error) {
					loss = reason
					ended = now()
				}

				r.start(t.Context(), onLoss, func() { close(done) })
				select {
				case <-done:
				case <-time.After(hour - 1):
					r.stop()
					<-done
					ended = now()
				}

				wantErr(t, loss, tt.want)
				if ended < tt.from || ended > tt.to {
					t.Errorf("the renewals ended at %v, want %v to %v", ended, tt.from, tt.to)
				}
				if tt.attempts != 0 {
					wantEqual(t, "attempts", attempts, tt.attempts)
				}
			})
		})
	}
}

func TestRenewalNamesNoLengthAndRecoversFromErrorReply(t *testing.T) {
	t.Parallel()
	s := scripted(t, granted, down, renewed(time.Hour, LeaseNone))
	c, advance := connectWithClock(t, s.Addr())
	p := acquire(t, c, Holder("h"), Lease(time.Minute))

	advance(20 * time.Second)

	testutil.Until(t, "the lease is renewed", func() bool { return p.Lease() == time.Hour })
	for _, got := range s.Commands()[1:] {
		wantEqual(t, "renewal", got, "SEM.RENEW s h TOKEN 7 DETAILS")
	}
}

func TestRenewedLeaseStartsBeforeRequest(t *testing.T) {
	var advance func(time.Duration)
	ready := make(chan struct{})
	replies := testutil.Replies(granted, renewed(time.Hour, LeaseNone))
	c, advance := connectWithClock(t, testutil.Serve(t, func(args []string) string {
		<-ready
		if args[0] == "SEM.RENEW" {
			advance(10 * time.Second)
		}
		return replies(args)
	}).Addr())
	close(ready)
	p := acquire(t, c)

	advance(20 * time.Second)

	testutil.Until(t, "the lease is renewed", func() bool { return p.Lease() == time.Hour })
	if got, limit := p.Remaining(), time.Hour-semaphore.LeaseMargin(time.Hour)-10*time.Second; got > limit {
		t.Errorf("Remaining = %v, want at most %v", got, limit)
	}
}

// The work may poll Err, and so see the end of the lease before the renewer does.
func TestErrGivesTheSameReasonAsTheRenewer(t *testing.T) {
	for reply, want := range map[string]error{
		renewed(50*time.Second, LeaseMaxHold):  ErrMaxHold,
		renewed(50*time.Second, LeaseMaxLease): ErrNotRenewed,
		renewed(50*time.Second, "unknown"):     ErrNotRenewed,
		denied:                                 errNoPermission,
	} {
		c, advance := connectWithClock(t, scripted(t, granted, reply).Addr())
		p := acquire(t, c)
		advance(20 * time.Second)
		testutil.Until(t, "the server answers the renewal", func() bool { return p.Lease() < time.Minute || p.RenewErr() != nil })

		advance(time.Minute)

		wantErr(t, p.Err(), want)
	}
}

// The MAXHOLD passes only on the client's clock, so the test does not wait for it.
func TestReasonOfALossComesFromTheServer(t *testing.T) {
	t.Parallel()
	const length = 90 * time.Second
	resize := func(f *fixture, settings Settings) {
		_, err := f.direct.Resize(f.Context(), "s", 1, settings)
		wantErr(f, err, nil)
	}
	release := func(f *fixture, _ func(time.Duration)) {
		_, err := f.direct.Release(f.Context(), "s", "h", AnyToken, ReleaseOptions{Force: true})
		wantErr(f, err, nil)
	}

	for name, tt := range map[string]struct {
		maxHold time.Duration
		end     func(f *fixture, advance func(time.Duration))
		want    []error
		text    string
	}{
		"a MAXHOLD below the first lease": {
			maxHold: 80 * time.Second,
			end:     func(_ *fixture, advance func(time.Duration)) { advance(length) },
			want:    []error{ErrMaxHold},
		},
		"a release shortly before MAXHOLD": {maxHold: 80 * time.Second, end: release, want: []error{ErrNotHeld}, text: "not_held"},
		"a lower MAXHOLD": {
			end: func(f *fixture, _ func(time.Duration)) {
				resize(f, Settings{MaxHold: new(time.Millisecond)})
				time.Sleep(2 * time.Millisecond)
			},
			want: []error{ErrNotHeld, ErrMaxHold},
		},
		"a takeover": {
			end:  func(f *fixture, _ func(time.Duration)) { acquire(f, f.direct, Holder("h"), Takeover()) },
			want: []error{ErrNotHeld},
			text: "replaced",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			resize(f, Settings{MaxHold: &tt.maxHold})
			c, advance := connectWithClock(t, f.addr)
			p := acquire(t, c, Holder("h"), Lease(length))

			tt.end(f, advance)
			advance(length / 3)

			wantLoss(t, p, tt.want...)
			if !strings.Contains(p.Err().Error(), tt.text) {
				t.Errorf("error = %q, want it to mention %s", p.Err(), tt.text)
			}
		})
	}
}

// wantLoss waits until the permit is lost, and checks that the error matches only the given reasons.
func wantLoss(t *testing.T, p *Permit, want ...error) {
	t.Helper()
	testutil.Until(t, "the permit is lost", func() bool { return p.Err() != nil })
	for _, reason := range []error{ErrNotHeld, ErrNotRenewed, ErrMaxHold} {
		if errors.Is(p.Err(), reason) != slices.Contains(want, reason) {
			t.Fatalf("error = %q, want %q", p.Err(), want)
		}
	}
}

func TestPermitPastALowerMaxHoldIsHeldUntilItEnds(t *testing.T) {
	t.Parallel()
	const length = 90 * time.Second
	for name, end := range map[string]func(f *fixture, p *Permit, advance func(time.Duration)) error{
		"Release": func(f *fixture, p *Permit, advance func(time.Duration)) error {
			advance(length / 3)
			testutil.Until(f, "the permit is lost", func() bool { return p.Err() != nil })
			_, err := f.direct.Acquire(f.Context(), "s", Wait(0))
			wantErr(f, err, ErrNoPermit)
			return p.Release()
		},
		"ReleaseAt": func(f *fixture, p *Permit, _ func(time.Duration)) error {
			return p.ReleaseAt(f.Context(), time.Now().Add(time.Minute))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			c, advance := connectWithClock(t, f.addr)
			p := acquire(t, c, Lease(length))
			_, err := f.direct.Resize(t.Context(), "s", 1, Settings{MaxHold: new(time.Millisecond)})
			wantErr(t, err, nil)
			time.Sleep(2 * time.Millisecond)

			wantErr(t, end(f, p, advance), ErrMaxHold)

			info, err := f.direct.Info(t.Context(), "s")
			wantErr(t, err, nil)
			wantEqual(t, "permits in use", info.InUse, 0)
		})
	}
}

func TestLeaseFollowsMaxLeaseDownAndUp(t *testing.T) {
	f := setup(t)
	c, advance := connectWithClock(t, f.addr)
	p := acquire(t, c, Lease(time.Minute))

	for _, tt := range []struct {
		maxLease time.Duration
		want     Renewal
	}{
		{50 * time.Second, Renewal{50 * time.Second, LeaseMaxLease}},
		{time.Hour, Renewal{time.Minute, LeaseNone}},
	} {
		_, err := f.direct.Resize(t.Context(), "s", 1, Settings{MaxLease: &tt.maxLease})
		wantErr(t, err, nil)

		advance(20 * time.Second)

		testutil.Until(t, "the lease changes", func() bool { return p.Lease() == tt.want.Lease })
		wantEqual(t, "reason", p.LeaseReason(), tt.want.Reason)
	}
}

func TestFailedRenewalDoesNotHideMaxHold(t *testing.T) {
	t.Parallel()
	shortened := strings.Replace(granted, "*4", "*6", 1) + "$12\r\nlease_reason\r\n+max_hold\r\n"
	c, advance := connectWithClock(t, scripted(t, shortened, down).Addr())
	p := acquire(t, c, FailOpen())
	advance(20 * time.Second)
	testutil.Until(t, "a renewal fails", func() bool { return p.RenewErr() != nil })

	advance(time.Minute)

	wantLoss(t, p, ErrMaxHold)
	wantErr(t, context.Cause(p.Context()), ErrMaxHold)
}
