package client

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// revision returns a reply to SEM.INFO.
func revision(n int64) string { return fmt.Sprintf("*2\r\n+revision\r\n:%d\r\n", n) }

// frozenServer returns a server that answers SEM.INFO like the fixture's, but keeps the first change and hangs up. To
// the client, that is a node that freezes. thaw delivers the change to the fixture's server.
func (f *fixture) frozenServer() (addr string, thaw func()) {
	kept := make(chan []string, 1)
	s := testutil.Serve(f, func(args []string) string {
		if args[0] == "SEM.INFO" {
			info, _ := f.direct.Info(f.Context(), "s")
			return revision(info.Revision)
		}
		kept <- args
		return testutil.HangUp
	})

	thaw = func() {
		var command []any
		for _, arg := range <-kept {
			command = append(command, arg)
		}
		_, err := f.direct.failover.exec(f.Context(), ordinary, atMostOnce, command)
		wantErr(f, err, nil)
	}
	return s.Addr(), thaw
}

func TestLateCopyOfAChangeHasNoEffect(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		first, second func(*fixture, *Client) error
		inForce       func(*fixture) bool // whether the second change is
	}{
		"Resize": {
			first:   func(f *fixture, c *Client) error { return errOf(c.Resize(f.Context(), "s", 100, Settings{})) },
			second:  func(f *fixture, c *Client) error { return errOf(c.Resize(f.Context(), "s", 2, Settings{})) },
			inForce: func(f *fixture) bool { return f.info("capacity") == 2 },
		},
		"SetGroup": {
			first: func(f *fixture, c *Client) error {
				return c.SetGroup(f.Context(), "s", "g", GroupOverride{Reset: true})
			},
			second: func(f *fixture, c *Client) error {
				return c.SetGroup(f.Context(), "s", "g", GroupOverride{Limit: new(int64(0))})
			},
			inForce: func(f *fixture) bool { return f.info("groups") == 1 },
		},
		"Pause": {
			first:   func(f *fixture, c *Client) error { return errOf(c.Pause(f.Context(), "s", 0)) },
			second:  func(f *fixture, c *Client) error { return errOf(c.Pause(f.Context(), "s", time.Hour)) },
			inForce: func(f *fixture) bool { return f.info("paused_ms") > 0 },
		},
		"PauseGroup": {
			first:   func(f *fixture, c *Client) error { return errOf(c.PauseGroup(f.Context(), "s", "g", 0)) },
			second:  func(f *fixture, c *Client) error { return errOf(c.PauseGroup(f.Context(), "s", "g", time.Hour)) },
			inForce: func(f *fixture) bool { return f.info("groups") == 1 },
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			frozen, thaw := f.frozenServer()
			c := connect(t, frozen, f.addr)
			wantErr(t, tt.first(f, c), nil)
			wantErr(t, tt.second(f, c), nil)

			thaw()

			wantEqual(t, "the second change is in force", tt.inForce(f), true)
		})
	}
}

func TestSetGroupsRepeatsWhatFollowsABrokenChain(t *testing.T) {
	t.Parallel()
	const ok = "+OK\r\n"
	s := testutil.Serve(t, testutil.Replies(
		revision(1), ok, "-ERR syntax error\r\n", "-CONFLICT split\r\n", "-CONFLICT split\r\n",
		revision(2), ok, ok,
		revision(3), "-OOM full\r\n",
	))
	var changes []GroupChange
	for _, group := range []string{"a", "b", "c", "d"} {
		changes = append(changes, GroupChange{Group: group, Override: GroupOverride{Reset: true}})
	}

	confirmed, err := connect(t, s.Addr()).SetGroups(t.Context(), "s", changes)

	wantErr(t, err, ErrOutOfMemory)
	wantEqual(t, "confirmed", confirmed, 3)
	wantCommands(t, s,
		"SEM.INFO s",
		"SEM.GROUP s a RESET IFREVISION 1",
		"SEM.GROUP s b RESET IFREVISION 1 CHAINED",
		"SEM.GROUP s c RESET IFREVISION 1 CHAINED",
		"SEM.GROUP s d RESET IFREVISION 1 CHAINED",
		"SEM.INFO s",
		"SEM.GROUP s b RESET IFREVISION 2",
		"SEM.GROUP s c RESET IFREVISION 2 CHAINED",
		"SEM.INFO s",
		"SEM.GROUP s d RESET IFREVISION 3",
	)
}

func errOf[T any](_ T, err error) error { return err }

func TestConcurrentChangesAllSucceed(t *testing.T) {
	const groups = 20
	f := setup(t)
	c := open(t, Config{Addrs: []string{f.addr}, RetryTimeout: time.Minute})

	var wg sync.WaitGroup
	errs := make([]error, groups)
	for i := range errs {
		wg.Go(func() { errs[i] = c.SetGroup(t.Context(), "s", fmt.Sprint(i), GroupOverride{Limit: new(int64(1))}) })
	}
	wg.Wait()

	wantErr(t, errors.Join(errs...), nil)
	wantEqual(t, "groups", f.info("groups"), groups)
}

func TestChangeNamesTheRevisionIfItCan(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		pause    time.Duration
		replies  []string
		commands []string
	}{
		"after a conflict": {
			replies:  []string{revision(5), conflict, revision(6), zero},
			commands: []string{"SEM.INFO s", "SEM.PAUSE s 0 IFREVISION 5", "SEM.INFO s", "SEM.PAUSE s 0 IFREVISION 6"},
		},
		"without permission to read": {
			replies:  []string{denied, zero},
			commands: []string{"SEM.INFO s", "SEM.PAUSE s 0"},
		},
		"the start of a pause": {
			pause:    time.Second,
			replies:  []string{one},
			commands: []string{"SEM.PAUSE s 1000"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := scripted(t, tt.replies...)

			_, err := connect(t, s.Addr()).Pause(t.Context(), "s", tt.pause)

			wantErr(t, err, nil)
			wantCommands(t, s, tt.commands...)
		})
	}
}

func TestFailedChangeSaysWhetherItMayBeApplied(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		reads, changes []string // the replies to SEM.INFO and to SEM.PAUSE
		want           error
	}{
		"conflicts":                    {[]string{revision(5)}, []string{conflict}, ErrConflict},
		"a lost reply, then conflicts": {[]string{revision(5)}, []string{uncertain, conflict}, ErrUncertain},
		"a conflict, then an outage":   {[]string{revision(5), down}, []string{conflict}, ErrUnavailable},
		"a lost reply, then no read":   {[]string{revision(5), down}, []string{uncertain, conflict}, ErrUncertain},
		"a lost reply, then no change": {[]string{revision(5)}, []string{uncertain, conflict, down}, ErrUncertain},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reads := testutil.Replies(tt.reads...)
			changes := testutil.Replies(tt.changes...)
			s := testutil.Serve(t, func(args []string) string {
				if args[0] == "SEM.INFO" {
					return reads(args)
				}
				return changes(args)
			})
			c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: 50 * time.Millisecond})

			_, err := c.Pause(t.Context(), "s", 0)

			for _, kind := range []error{ErrConflict, ErrUncertain, ErrUnavailable} {
				wantEqual(t, fmt.Sprintf("%q is %q", err, kind), errors.Is(err, kind), errors.Is(tt.want, kind))
			}
		})
	}
}
