package fsm

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestOnlyRequestsThatChangeSomethingAreReported(t *testing.T) {
	create := semaphore.Create{Key: "k", Capacity: 2, User: "u"}
	resize := semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(3), User: "u"}
	setGroup := semaphore.SetGroup{Key: "k", Group: "g", Limit: semaphore.SomeInt(0), User: "u"}
	pause := semaphore.Pause{Key: "k", Duration: time.Minute, HasGroup: true, User: "u"}
	resume := semaphore.Pause{Key: "k", HasGroup: true, User: "u"}
	force := semaphore.Release{Key: "k", Holder: "stuck", Force: true, User: "u"}
	remove := semaphore.Delete{Key: "k", User: "u"}

	// No replies are wanted, as on a node that the requests did not come through.
	result := mustApply(t, rewind(New()), entryOf(0,
		create, create,
		acquire("stuck", 1, time.Hour, 0), acquire("orderly", 1, time.Hour, 0), release("orderly"),
		resize, resize, setGroup, setGroup, pause, pause, resume, resume,
		remove, // rejected
		force, force, remove, remove,
	), nil)

	two := semaphore.Setup{Capacity: semaphore.SomeInt(2)}
	want := []semaphore.Change{
		{Kind: semaphore.ChangeCreated, After: two},
		{Kind: semaphore.ChangeResized, Before: two, After: semaphore.Setup{Capacity: semaphore.SomeInt(3)}},
		{Kind: semaphore.ChangeGroup, Group: "g", HasGroup: true, After: semaphore.Setup{Limit: semaphore.SomeInt(0)}},
		{Kind: semaphore.ChangePaused, HasGroup: true, Paused: time.Minute},
		{Kind: semaphore.ChangePaused, HasGroup: true},
		{Kind: semaphore.ChangeReleased, Grant: semaphore.Expiry{Key: "k", Holder: "stuck", Permits: 1}},
		{Kind: semaphore.ChangeDeleted},
	}
	for i := range want {
		want[i].Key = "k"
		want[i].User = "u"
	}
	for i := range result.Changes {
		result.Changes[i].Grant.Token = 0
	}
	if !slices.Equal(result.Changes, want) {
		t.Errorf("got %+v\nwant %+v", result.Changes, want)
	}
}

func TestEffectsOfAClientsCapacityAreReported(t *testing.T) {
	with := func(holder string, capacity int64) semaphore.Acquire {
		return semaphore.Acquire{Key: "k", Holder: holder, Label: "job", Permits: 1, Wait: time.Hour, Create: true, Capacity: capacity}
	}
	reissue := with("low", 2)
	reissue.NewToken = true
	result := mustApply(t, rewind(New()), entryOf(0,
		with("a", 4), with("low", 2), reissue, with("b", 4), release("low"), with("lowest", 1),
		semaphore.Cancel{Key: "k", Holder: "lowest"},
	), nil)

	change := func(kind semaphore.ChangeKind, before, after int64, holder semaphore.Expiry) semaphore.Change {
		return semaphore.Change{
			Kind:   kind,
			Key:    "k",
			Before: semaphore.Setup{Capacity: semaphore.SomeInt(before)},
			After:  semaphore.Setup{Capacity: semaphore.SomeInt(after)},
			Grant:  holder,
		}
	}
	want := []semaphore.Change{
		change(semaphore.ChangeCapacity, 4, 2, semaphore.Expiry{Holder: "low", Label: "job"}),
		change(semaphore.ChangeCapacity, 2, 4, semaphore.Expiry{}),
		change(semaphore.ChangeCapacityAwaited, 4, 1, semaphore.Expiry{Holder: "lowest", Label: "job"}),
		change(semaphore.ChangeCapacityAwaited, 1, 4, semaphore.Expiry{Holder: "lowest", Label: "job"}),
	}
	if !slices.Equal(result.Changes, want) {
		t.Errorf("got %+v\nwant %+v", result.Changes, want)
	}
}

func TestOnlyPeekCountsTheWaitsThatHaveEnded(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("a", 1, time.Hour, 0),
		acquire("granted", 1, time.Hour, time.Hour), acquire("canceled", 1, time.Hour, time.Hour),
		semaphore.Cancel{Key: "k", Holder: "canceled"}, release("a"))

	if got := n.s.Peek(semaphore.Inspect{Key: "k"}).Value.(*semaphore.Info).WaitsEnded; got != 2 {
		t.Errorf("got %d waits, want 2", got)
	}
	if got := n.s.info(n.s.byName.get("k")).WaitsEnded; got != 0 {
		t.Errorf("a reply has %d waits, although that number differs between nodes", got)
	}
}

func TestPeekChangesNothing(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("a", 1, time.Second, 0), acquire("b", 1, time.Second, time.Hour))
	before := snapshotOf(t, n.s)

	if info := n.s.Peek(semaphore.Inspect{Key: "k"}).Value.(*semaphore.Info); info.InUse != 1 || info.Waiters != 1 {
		t.Errorf("got %+v, want one holder and one waiter", info)
	}
	if page := n.s.Peek(semaphore.Scan{Count: 5}).Value.(*semaphore.KeyPage); !slices.Equal(page.Keys, []string{"k"}) {
		t.Errorf("got %v, want k", page.Keys)
	}
	if err := n.s.Peek(semaphore.Inspect{Key: "other"}).Err; !errors.Is(err, semaphore.ErrNoSemaphore) {
		t.Errorf("got %v, want NOSEM", err)
	}
	if !bytes.Equal(snapshotOf(t, n.s), before) {
		t.Error("the state has changed")
	}
}

func TestResumeAfterTheEndOfAPauseIsNotReported(t *testing.T) {
	// The rate outlasts the pause, so no deadline clears the pause.
	hourly := semaphore.OptionalRate{Set: true, Amount: 1, Period: time.Hour}
	s := New()
	mustApply(t, rewind(s), entryOf(0,
		semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Rate: hourly}},
		acquire("h", 1, time.Hour, 0),
		semaphore.Pause{Key: "k", Duration: time.Millisecond},
	), nil)

	result := mustApply(t, rewind(s), entryOf(Time(time.Second.Microseconds()), semaphore.Pause{Key: "k"}), nil)

	if len(result.Changes) > 0 {
		t.Errorf("got %+v, want no change", result.Changes)
	}
}
