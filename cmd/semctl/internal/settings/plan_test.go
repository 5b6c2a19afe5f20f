package settings

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/semservertest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, addr string) *Server {
	config := client.Config{Addrs: []string{addr}}
	c, err := client.New(config)
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return NewServer(c, config)
}

func entry(name string, capacity int64, groups ...semfile.Group) semfile.Entry {
	return semfile.Entry{Name: name, Capacity: semaphore.SomeInt(capacity), Groups: groups}
}

func limited(name string, limit int64) semfile.Group {
	return semfile.Group{Name: name, Limit: semaphore.SomeInt(limit)}
}

// inheriting returns the semaphore "a", whose group "g" has no override.
func inheriting(capacity, groupLimit int64) semfile.Entry {
	e := entry("a", capacity, semfile.Group{Name: "g"})
	e.Settings.GroupLimit = semaphore.SomeInt(groupLimit)
	return e
}

func plan(t *testing.T, s *Server, entries ...semfile.Entry) *Plan {
	t.Helper()
	p, err := s.Plan(t.Context(), entries, false)
	check(t, err)
	return p
}

func apply(t *testing.T, s *Server, entries ...semfile.Entry) {
	t.Helper()
	_, err := plan(t, s, entries...).Apply(t.Context(), func(Diff) error { return nil })
	check(t, err)
}

func wantStored(t *testing.T, s *Server, want ...semfile.Entry) {
	t.Helper()
	list, err := s.List(t.Context(), "*")
	check(t, err)
	if len(list) != len(want) {
		t.Fatalf("got %d semaphores, want %d", len(list), len(want))
	}
	for i, sem := range list {
		if !reflect.DeepEqual(sem.Entry, want[i]) {
			t.Fatalf("got  %+v\nwant %+v", sem.Entry, want[i])
		}
	}
}

// The settings are filled by reflection, so this fails for a new one that convert.go lacks.
func TestEverySettingIsSwitchedOnAndOff(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	full := entry("a", 1)
	n := int64(0)
	for _, field := range reflect.ValueOf(&full.Settings).Elem().Fields() {
		n++
		switch field := field.Addr().Interface().(type) {
		case *semaphore.OptionalDuration:
			*field = semaphore.Some(time.Duration(n) * time.Hour)
		case *semaphore.OptionalInt:
			*field = semaphore.SomeInt(n)
		case *semaphore.OptionalRate:
			*field = semaphore.NewRate(n, time.Minute, n+1)
		}
	}

	for _, want := range []semfile.Entry{full, entry("a", 1), full} {
		apply(t, s, want)
		wantStored(t, s, want)
	}
}

func TestSeveralPagesBatchesAndConnections(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	var entries []semfile.Entry
	var groups []semfile.Group
	for i := range int64(1100) {
		name := fmt.Sprintf("%04d", i)
		groups = append(groups, limited(name, i))
		entries = append(entries, entry(name, i, groups[i]))
	}
	entries[500].Groups = groups

	apply(t, s, entries...)

	wantStored(t, s, entries...)
	if p := plan(t, s, entries...); p.Unchanged != len(entries) {
		t.Errorf("%d entries are unchanged, want all", p.Unchanged)
	}
}

func TestWaitersGetOnlyWhatTheNewSettingsAllow(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ before, after semfile.Entry }{
		"the capacity rises and the limit falls":                   {entry("a", 0, limited("g", 3)), entry("a", 3, limited("g", 1))},
		"the capacity falls and the limit rises":                   {entry("a", 3, limited("g", 0)), entry("a", 1, limited("g", 3))},
		"the capacity rises and the group inherits a lower limit":  {entry("a", 0, limited("g", 3)), inheriting(3, 1)},
		"the capacity falls and the group inherits a higher limit": {entry("a", 3, limited("g", 0)), inheriting(1, 3)},
	} {
		t.Run(name, func(t *testing.T) {
			s := connect(t, semservertest.Start(t))
			apply(t, s, test.before)
			for range 3 {
				// These end when the client is closed.
				go func() { _, _ = s.client.Acquire(t.Context(), "a", client.Group("g"), client.Wait(time.Minute)) }()
			}
			usage := func() [2]int64 {
				info, err := s.client.Info(t.Context(), "a")
				check(t, err)
				return [2]int64{info.Holders, info.Waiters}
			}
			testutil.Until(t, "three wait", func() bool { return usage() == [2]int64{0, 3} })

			apply(t, s, test.after)

			if got := usage(); got != [2]int64{1, 2} {
				t.Errorf("got %d holders and %d waiters, want 1 and 2", got[0], got[1])
			}
		})
	}
}

func TestWaiterThatFitsBeforeAndAfterKeepsWaiting(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	inherited := inheriting(0, 5)
	overridden := entry("a", 0, limited("g", 5))
	overridden.Settings.GroupLimit = semaphore.SomeInt(1)
	waiters := func() int64 {
		info, err := s.client.Info(t.Context(), "a")
		check(t, err)
		return info.Waiters
	}

	apply(t, s, inherited)
	go func() { // ends when the client is closed
		_, _ = s.client.Acquire(t.Context(), "a", client.Group("g"), client.Permits(5), client.Wait(time.Minute))
	}()
	testutil.Until(t, "one waits", func() bool { return waiters() == 1 })

	for _, want := range []semfile.Entry{overridden, inherited} {
		apply(t, s, want)
		if waiters() != 1 {
			t.Fatalf("the waiter was rejected on the way to group-limit %d", want.Settings.GroupLimit.Value)
		}
	}
}

func TestGroupKeepsItsTokensBetweenItsOwnBudgetAndTheDefault(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	large := semaphore.NewBudget(1000, semaphore.MaxPeriod, 1000)
	inherited := entry("a", 1, limited("g", 1))
	inherited.Settings.GroupBudget = large
	overridden := entry("a", 1, semfile.Group{Name: "g", Budget: large})
	overridden.Settings.GroupBudget = semaphore.NewBudget(1, semaphore.MaxPeriod, 1)

	apply(t, s, inherited)
	_, err := s.client.Acquire(t.Context(), "a", client.Group("g"), client.Cost(300))
	check(t, err)

	for _, want := range []semfile.Entry{overridden, inherited} {
		apply(t, s, want)
		for g, err := range s.client.Groups(t.Context(), "a") {
			check(t, err)
			if g.BudgetAvailable != 700 || (g.OwnBudget != nil) != want.Groups[0].Budget.Set {
				t.Fatalf("got %+v, want 700 tokens and the override %+v", g, want.Groups[0])
			}
		}
	}
}

func TestNewSemaphoreGrantsNothingBeforeItsLastOverride(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	want := entry("a", 5, semfile.Group{Name: "weighted", Weight: semaphore.SomeInt(2)}, limited("limited", 1))
	steps := plan(t, s, want).Updates[0].steps()

	for i, step := range steps[:len(steps)-1] {
		_, err := step.run(t.Context(), s.client)
		check(t, err)
		if _, err := s.client.Acquire(t.Context(), "a", client.Wait(0)); !errors.Is(err, client.ErrNoPermit) {
			t.Fatalf("after step %d: got %v, want no permit", i, err)
		}
	}
}

// acceptChanges is a server that has every semaphore, with capacity 9 and revision 7.
func acceptChanges(args []string) string {
	switch args[0] {
	case "SEM.INFO":
		return "*4\r\n+capacity\r\n:9\r\n+revision\r\n:7\r\n"
	case "SEM.RESIZE":
		return "*3\r\n:1\r\n:0\r\n:1\r\n"
	default:
		return "+OK\r\n"
	}
}

// A late copy of any other command could undo a later change.
func TestEveryChangeNamesARevision(t *testing.T) {
	t.Parallel()
	fake := testutil.Serve(t, acceptChanges)
	p := plan(t, connect(t, fake.Addr()), entry("a", 1, limited("g", 1), limited("h", 1)))
	planning := len(fake.Commands())

	_, err := p.Apply(t.Context(), func(Diff) error { return nil })

	check(t, err)
	changes := slices.DeleteFunc(fake.Commands()[planning:], func(command string) bool { return command == "SEM.INFO a" })
	if len(changes) < 3 {
		t.Errorf("got %q, want changes of the semaphore and of two groups", changes)
	}
	for _, change := range changes {
		if !strings.Contains(change, " IFREVISION 7") {
			t.Errorf("%q names no revision", change)
		}
	}
}

func TestInterruptedApplyReportsWhatItChanged(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	var entries []semfile.Entry
	for i := range 300 {
		entries = append(entries, entry(fmt.Sprintf("%03d", i), 1))
	}
	ctx, interrupt := context.WithCancel(t.Context())

	var reported []semfile.Entry
	unknown, err := plan(t, s, entries...).Apply(ctx, func(diff Diff) error {
		interrupt()
		reported = append(reported, entry(diff.Name, 1))
		return nil
	})

	if !errors.Is(err, context.Canceled) || len(unknown) > 0 || len(reported) == len(entries) {
		t.Errorf("got %v, %d applied and %d unknown", err, len(reported), len(unknown))
	}
	wantStored(t, s, reported...)
}

func manyGroups(n int) []semfile.Group {
	var groups []semfile.Group
	for i := range n {
		groups = append(groups, limited(fmt.Sprintf("%04d", i), 1))
	}
	return groups
}

func TestGroupsShareARevision(t *testing.T) {
	t.Parallel()
	fake := testutil.Serve(t, acceptChanges)
	p := plan(t, connect(t, fake.Addr()), entry("a", 9, manyGroups(1000)...))

	_, err := p.Apply(t.Context(), func(Diff) error { return nil })

	check(t, err)
	reads := slices.DeleteFunc(fake.Commands(), func(command string) bool { return command != "SEM.INFO a" })
	if len(reads) > 10 {
		t.Errorf("1000 groups took %d reads of the revision", len(reads))
	}
}

func TestInterruptStopsOnlyALongListOfGroups(t *testing.T) {
	t.Parallel()
	s := connect(t, semservertest.Start(t))
	short := entry("a", 5, manyGroups(3)...)
	long := entry("b", 5, manyGroups(1000)...)
	updates := plan(t, s, short, long).Updates
	interrupted := func() error { return context.Canceled }

	check(t, s.apply(t.Context(), updates[0], interrupted).err)
	stopped := s.apply(t.Context(), updates[1], interrupted)

	if !errors.Is(stopped.err, context.Canceled) || len(stopped.change.Groups) != semaphore.MaxBatch {
		t.Errorf("got %v and %d changed groups", stopped.err, len(stopped.change.Groups))
	}
	wantStored(t, s, short, entry("b", 0, manyGroups(semaphore.MaxBatch)...))
}

func TestLostOutcomeIsReportedAsUnknown(t *testing.T) {
	t.Parallel()
	const ok = "+OK\r\n"
	planning := []string{"-NOSEM no such semaphore\r\n", ok, ok, ok} // for SEM.INFO, MULTI and two steps
	for name, tt := range map[string]struct {
		replies []string
		want    error
		unknown []string
	}{
		"a reply is lost":               {[]string{"-UNCERTAIN outcome unknown\r\n"}, client.ErrUncertain, []string{"a"}},
		"an outage begins after a step": {[]string{ok, "-CLUSTERDOWN no leader\r\n"}, client.ErrUnavailable, []string{"a"}},
		"an outage begins before":       {[]string{"-CLUSTERDOWN no leader\r\n"}, client.ErrUnavailable, nil},
	} {
		t.Run(name, func(t *testing.T) {
			fake := testutil.Serve(t, testutil.Replies(slices.Concat(planning, tt.replies)...))
			c, err := client.New(client.Config{Addrs: []string{fake.Addr()}, RetryTimeout: -1})
			check(t, err)
			defer c.Close()
			p := plan(t, &Server{client: c}, entry("a", 1))

			unknown, err := p.Apply(t.Context(), func(Diff) error { return errors.New("reported as applied") })

			if !errors.Is(err, tt.want) || !slices.Equal(unknown, tt.unknown) {
				t.Errorf("got %v, and the unknown semaphores %q", err, unknown)
			}
		})
	}
}
