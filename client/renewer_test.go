package client

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestRenewer(t *testing.T) {
	const length, hour = 30 * time.Second, time.Hour
	const fail, hang = -1, -2
	usable := length - Margin(length)
	always := func(d time.Duration) func(time.Duration) time.Duration {
		return func(time.Duration) time.Duration { return d }
	}
	for name, tt := range map[string]struct {
		reply    func(now time.Duration) time.Duration // a lease, fail or hang
		suspend  time.Duration                         // after the first second
		want     error
		from, to time.Duration // when run returns
		attempts int           // 0 means any number
	}{
		"renews at a third": {reply: always(length), from: hour - 1, to: hour, attempts: 359},
		"server fails":      {reply: always(fail), want: ErrNotRenewed, from: usable, to: usable, attempts: 33},
		"server hangs":      {reply: always(hang), want: ErrNotRenewed, from: usable, to: usable, attempts: 4},
		"not held":          {reply: always(0), want: ErrNotHeld, from: length / 3, to: length / 3},
		"short suspend":     {reply: always(length), suspend: 27 * time.Second, from: hour, to: 2 * hour},
		"long suspend":      {reply: always(length), suspend: usable - time.Second, want: ErrNotRenewed, from: usable, to: length - 1},
		"short outage": {from: hour - 1, to: hour, reply: func(now time.Duration) time.Duration {
			if now < 29*time.Second {
				return fail
			}
			return length
		}},
		"MAXHOLD": {want: ErrMaxHold, from: 59 * time.Second, to: time.Minute - 1, reply: func(now time.Duration) time.Duration {
			return min(length, time.Minute-now)
		}},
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
				r := renewer{now: now, report: func(lease, error) {}, renew: func(timeout time.Duration) (lease, error) {
					attempts++
					l := lease{now(), tt.reply(now())}
					if l.length == hang {
						time.Sleep(timeout)
					}
					if l.length < 0 {
						return lease{}, ErrUnavailable
					}
					return l, nil
				}}
				ctx, cancel := context.WithTimeout(t.Context(), hour-1)
				defer cancel()

				wantErr(t, r.run(ctx, lease{length: length}), tt.want)

				if now() < tt.from || now() > tt.to {
					t.Errorf("run returned at %v, want %v to %v", now(), tt.from, tt.to)
				}
				if r.inFlight.Wait(); tt.attempts != 0 {
					wantEqual(t, "attempts", attempts, tt.attempts)
				}
			})
		})
	}
}

func TestRenewalRecoversFromErrorReply(t *testing.T) {
	for reply, want := range map[string]string{
		"-WRONGPASS x\r\n":    "[] [SEM.RENEW s h LEASE 60000 TOKEN 7]", // tries the next server
		"-ERR MAXLEASE x\r\n": "[SEM.RENEW s h TOKEN 7] []",             // omits LEASE
	} {
		t.Run(strings.Fields(reply[1:])[0], func(t *testing.T) {
			t.Parallel()
			first, second := scripted(t, granted, reply, ":50000\r\n"), scripted(t, ":50000\r\n")
			c := connect(t, first.Addr(), second.Addr())
			advance := fakeClock(c)
			ctx, cancel := context.WithCancel(t.Context())
			p := start(ctx, t, c, Holder("h"), Lease(time.Minute))(nil)
			cancel() // renewal continues while the work shuts down
			advance(20 * time.Second)
			testutil.Until(t, "the lease is renewed", func() bool { return p.Lease() == 50*time.Second })
			wantEqual(t, "retries", fmt.Sprint(first.Commands()[2:], second.Commands()), want)
		})
	}
}

func TestRenewedLeaseStartsBeforeRequest(t *testing.T) {
	var clock atomic.Int64
	c := connect(t, testutil.Serve(t, func([]string) string { clock.Add(1); return minute }).Addr())
	c.now = func() time.Duration { return time.Duration(clock.Load()) }
	l, _ := c.renewOn(t.Context(), c.servers[0], time.Minute, []any{"SEM.RENEW"})
	wantEqual(t, "lease", l, lease{start: 0, length: time.Minute})
}
