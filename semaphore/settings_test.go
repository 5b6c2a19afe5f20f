package semaphore

import (
	"testing"
	"time"
)

func TestWithKeepsUnsetFieldsAndSwitchesZerosOff(t *testing.T) {
	current := Settings{Lease: Some(time.Second), Idle: Some(time.Hour), Rate: NewRate(5, time.Second, 0)}
	changes := Settings{Idle: Some(0), GroupLimit: SomeInt(2), Rate: OptionalRate{Set: true, Period: time.Minute}}

	got := current.With(changes)

	if want := (Settings{Lease: Some(time.Second), GroupLimit: SomeInt(2)}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCheckRangesNamesTheOption(t *testing.T) {
	for option, settings := range map[string]Settings{
		"LEASE":      {Lease: Some(-1)},
		"MAXHOLD":    {MaxHold: Some(MaxDuration + 1)},
		"GROUPLIMIT": {GroupLimit: SomeInt(MaxCapacity + 1)},
		"MAXWAITERS": {MaxWaiters: SomeInt(-1)},
		"RATE":       {Rate: NewRate(MaxAmount+1, time.Second, 0)},
		"BUDGET":     {Budget: NewBudget(1, MaxPeriod+1, 0)},
	} {
		if err := settings.CheckRanges(); err == nil || err.Message != option+" is out of range" {
			t.Errorf("got %v, want an error about %s", err, option)
		}
	}
}

func TestDefaultBursts(t *testing.T) {
	for want, got := range map[int64]OptionalRate{
		0:  NewRate(0, 0, 0),
		1:  NewRate(1000, time.Second, 0),
		7:  NewBudget(1000, time.Second, 7),
		90: NewGroupBudget(90, time.Second, 0),
		50: NewBudget(1000, time.Second, 0),
	} {
		if got.Burst != want {
			t.Errorf("got %+v, want a burst of %d", got, want)
		}
	}
	if got := NewBudget(19, time.Second, 0); got.Burst != 1 {
		t.Errorf("got %+v, want a burst of 1", got)
	}
}

func TestConflictListsTheValuesThatDiffer(t *testing.T) {
	stored := Settings{Lease: Some(time.Second), MaxHold: Some(time.Hour), Idle: Some(time.Hour)}
	given := Settings{Lease: Some(0), MaxHold: Some(time.Hour), Rate: NewRate(5, time.Second, 0)}

	got := Create{Capacity: 2, Settings: given}.Conflict(1, stored).Message

	want := "this semaphore exists with CAPACITY 1, LEASE 1000, no RATE, but the request has CAPACITY 2, no LEASE, RATE 5 1000 BURST 1"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
