package client

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func TestAdminCommands(t *testing.T) {
	f := setup(t)
	c, ctx := f.direct, t.Context()
	p := acquire(t, c, Holder("h"))
	wantErr(t, c.Create(ctx, "s", 2, CreateOptions{}), ErrConflict)
	wantErr(t, c.Create(ctx, "s", 2, CreateOptions{IfAbsent: true}), nil)
	wantEqual(t, "Resize", fmt.Sprint(c.Resize(ctx, "s", 3, Settings{Idle: new(time.Minute)})), "{3 1 2} <nil>")
	wantEqual(t, "idle", f.info("idle_ms"), 60000)
	wantEqual(t, "Renew", fmt.Sprint(c.Renew(ctx, "s", "h", p.Token(), Forever)), fmt.Sprint(Renewal{Forever, LeaseNone}, nil))

	result, _ := c.Release(ctx, "s", "h", 0, ReleaseOptions{})
	wantEqual(t, "Release with token 0", result, NotFound)
	_, err := c.Delete(ctx, "s", false)
	wantErr(t, err, ErrInUse)
	wantEqual(t, "Delete", fmt.Sprint(c.Delete(ctx, "s", true)), "true <nil>")
}

func TestHugeNameIsNotSent(t *testing.T) {
	f := setup(t)
	wantErr(t, f.direct.Create(t.Context(), strings.Repeat("x", 2<<20), 1, CreateOptions{}), ErrInvalid)
}

func TestGroupsAndPause(t *testing.T) {
	f := setup(t)
	c, ctx := f.direct, t.Context()
	_, err := c.Resize(ctx, "s", 5, Settings{GroupLimit: new(int64(1)), MaxWaiters: new(int64(9)), Rate: &Rate{50, time.Minute, 10}})
	wantErr(t, err, nil)
	wantEqual(t, "settings", fmt.Sprint(f.info("group_limit"), f.info("max_waiters"), f.info("rate"), f.info("rate_period_ms")), "1 9 50 60000")
	wantErr(t, c.SetGroup(ctx, "s", "g", GroupOverride{Limit: new(int64(3)), Weight: new(int64(4))}), nil)
	wantEqual(t, "Pause", fmt.Sprint(c.Pause(ctx, "s", time.Hour)), "1h0m0s <nil>")

	early := start(ctx, t, c, Group("g"), Wait(Forever))
	f.await("waiters", 1)
	urgent := start(ctx, t, c, Group("g"), Wait(Forever), Priority(time.Hour), Holder("urgent"))
	f.await("waiters", 2)
	wantEqual(t, "first waiter", f.head().Holder+" in "+f.head().Group, "urgent in g")
	start(ctx, t, c, Group("g"), Wait(Forever), MaxWaiters(2))(ErrQueueFull)
	groups := maps.Collect(c.Groups(ctx, "s"))
	wantEqual(t, "Groups", fmt.Sprint(groups), "map[{g 0 2 3 4 3 <nil> <nil> pause 0s 0s <nil> <nil> 0}:<nil>]")

	wantEqual(t, "Pause", fmt.Sprint(c.Pause(ctx, "s", 0)), "0s <nil>")
	urgent(nil)
	early(nil)
}

func TestReleaseByNameFindsTheHolder(t *testing.T) {
	f := setup(t)
	c, ctx := f.direct, t.Context()
	_, err := c.Resize(ctx, "s", 2*pageSize, Settings{})
	wantErr(t, err, nil)

	// These fill the first page, and their label matches the first of the holders below.
	for range pageSize {
		acquire(t, c, Label("job"), Lease(Forever))
	}

	for _, holder := range []string{"job", `a[b]\c?`, "\xff*", strings.Repeat("*", semaphore.MaxName)} {
		acquire(t, c, Holder(holder))
		for _, want := range []Removal{Removed, NotFound} {
			got, err := c.Release(ctx, "s", holder, AnyToken, ReleaseOptions{Force: true})
			wantErr(t, err, nil)
			wantEqual(t, "release of "+holder, got, want)
		}
	}
	wantEqual(t, "in_use", f.info("in_use"), pageSize)

	got, err := c.Release(ctx, "missing", "job", AnyToken, ReleaseOptions{})
	wantErr(t, err, nil)
	wantEqual(t, "release in a missing semaphore", got, NotFound)
}

// holderPage returns a reply to SEM.HOLDERS that lists the holder "h".
func holderPage(token int64) string {
	return fmt.Sprintf("*2\r\n+0\r\n*1\r\n*9\r\n+h\r\n:%d\r\n:0\r\n:1\r\n:0\r\n:0\r\n+\r\n+\r\n:1\r\n", token)
}

// The first copy of a repeated command can arrive after the caller's next change.
func TestCommandIsRepeatedOnlyIfALateCopyIsHarmless(t *testing.T) {
	t.Parallel()
	const lookUp = "SEM.HOLDERS s CURSOR 0 HOLDER h COUNT 16"
	release := func(c *Client) error {
		_, err := c.Release(t.Context(), "s", "h", AnyToken, ReleaseOptions{})
		return err
	}
	cancel := func(c *Client) error {
		_, err := c.Cancel(t.Context(), "s", "h")
		return err
	}
	renew := func(lease time.Duration) func(*Client) error {
		return func(c *Client) error {
			_, err := c.Renew(t.Context(), "s", "h", 7, lease)
			return err
		}
	}

	for name, tt := range map[string]struct {
		call     func(*Client) error
		replies  []string
		commands []string
		want     error
	}{
		"release by name": {
			call:     release,
			replies:  []string{holderPage(7), testutil.HangUp, one},
			commands: []string{lookUp, "SEM.RELEASE s h TOKEN 7", "SEM.RELEASE s h TOKEN 7"},
		},
		"release whose first page is empty": {
			call:     release,
			replies:  []string{"*2\r\n+5\r\n*0\r\n", holderPage(7), one},
			commands: []string{lookUp, "SEM.HOLDERS s CURSOR 5 HOLDER h COUNT 32", "SEM.RELEASE s h TOKEN 7"},
		},
		"release without permission to list": {
			call:     release,
			replies:  []string{denied, testutil.HangUp, one},
			commands: []string{lookUp, "SEM.RELEASE s h"},
			want:     ErrUncertain,
		},
		"release of a holder without a token": {
			call:     release,
			replies:  []string{holderPage(0), uncertain, one},
			commands: []string{lookUp, "SEM.RELEASE s h"},
			want:     ErrUncertain,
		},
		"first holders": {
			call: func(c *Client) error {
				_, err := c.FirstHolders(t.Context(), "s", 2)
				return err
			},
			replies:  []string{testutil.HangUp, holderPage(7)},
			commands: []string{"SEM.HOLDERS s CURSOR 0 COUNT 2", "SEM.HOLDERS s CURSOR 0 COUNT 2"},
		},
		"a negative number of first holders": {
			call: func(c *Client) error { return errOf(c.FirstHolders(t.Context(), "s", -1)) },
		},
		"cancel": {
			call:     cancel,
			replies:  []string{testutil.HangUp, one},
			commands: []string{"SEM.CANCEL s h"},
			want:     ErrUncertain,
		},
		"cancel that was not applied": {
			call:     cancel,
			replies:  []string{down, one},
			commands: []string{"SEM.CANCEL s h", "SEM.CANCEL s h"},
		},
		"renewal": {
			call:     renew(0),
			replies:  []string{testutil.HangUp, minute},
			commands: []string{"SEM.RENEW s h TOKEN 7 DETAILS", "SEM.RENEW s h TOKEN 7 DETAILS"},
		},
		"renewal with a length": {
			call:     renew(time.Second),
			replies:  []string{testutil.HangUp, minute},
			commands: []string{"SEM.RENEW s h LEASE 1000 TOKEN 7 DETAILS"},
			want:     ErrUncertain,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := scripted(t, tt.replies...)

			err := tt.call(connect(t, s.Addr()))

			wantErr(t, err, tt.want)
			wantCommands(t, s, tt.commands...)
		})
	}
}
