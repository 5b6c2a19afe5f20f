package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// sampleState returns a state that has everything a snapshot can hold.
func sampleState(t testing.TB) *State {
	t.Helper()
	s := New()
	s.SetNodes([]string{"n0"})
	s.SetNodes([]string{"n1", "n2"})
	applyAll(t, s, 1, sampleRequests()...)
	applyAll(t, s, 1_500_000, acquire("late", 1, 0, time.Hour), acquire("last", 2, 0, time.Hour))
	rate := semaphore.NewRate(1, time.Minute, 0)
	applyAll(t, s, 1_500_000, semaphore.Resize{Key: "m", Capacity: semaphore.SomeInt(3), Settings: semaphore.Settings{Rate: rate, Budget: semaphore.NewBudget(9, time.Minute, 0)}},
		semaphore.SetGroup{Key: "m", Group: "g", Limit: semaphore.SomeInt(2), Weight: semaphore.SomeInt(2)},
		semaphore.Acquire{Key: "m", Holder: "a", Owner: "p1", Group: "g", Permits: 1, Cost: 3},
		semaphore.Pause{Key: "m", Duration: time.Hour, Group: "paused", HasGroup: true},
		semaphore.Acquire{Key: "m", Holder: "b", Owner: "p2", Group: "g", Permits: 1, Wait: time.Hour, Priority: time.Second})
	b := NewEntry(NewestVersion, testTerm)
	b.Disconnect(1, time.Minute)
	b.Connect("n2", 2, time.Second)
	b.Add(batchOf(2, 1, semaphore.DefaultLimits(), acquire("connected", 1, 0, time.Hour)))
	if _, err := s.Apply(b.Seal(1_600_000, 0), testTerm, nil); err != nil {
		t.Fatal(err)
	}
	return s
}

// FuzzReadSnapshot checks that a snapshot with a correct checksum gives an error or a state that passes
// checkIntegrity.
func FuzzReadSnapshot(f *testing.F) {
	whole := snapshotOf(f, sampleState(f))
	f.Add(whole)
	f.Add(snapshotOf(f, New()))
	for i := len(snapshotMagic); i < len(whole); i++ {
		for _, delta := range []byte{2, 8, 256 - 2} {
			changed := bytes.Clone(whole)
			changed[i] += delta
			f.Add(changed)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > len(snapshotMagic)+checksumSize {
			data = bytes.Clone(data[:len(data)-checksumSize])
			copy(data, snapshotMagic)
			data[len(snapshotMagic)] = NewestVersion
			data = appendChecksum(data)
		}
		var s *State
		var err error
		if n := allocated(func() { s, err = ReadSnapshot(bytes.NewReader(data)) }); n > 1<<20+uint64(len(data))*1024 {
			t.Errorf("got %d bytes allocated for a snapshot of %d", n, len(data))
		}
		if err != nil {
			return
		}
		if err := s.checkIntegrity(); err != nil {
			t.Fatalf("ReadSnapshot accepted an invalid state: %v", err)
		}
		if again := snapshotOf(t, s); !bytes.Equal(again, data) {
			t.Errorf("got %x, want the bytes that were read, %x", again, data)
		}
		applyAll(t, s, s.Now().add(1_000_000), everyRequest()...)
	})
}

func TestDamagedSnapshotIsAnError(t *testing.T) {
	whole := snapshotOf(t, sampleState(t))
	mustReadSnapshot(t, whole)
	for n := range whole {
		if _, err := ReadSnapshot(bytes.NewReader(whole[:n])); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", n, len(whole))
		}
		damaged := bytes.Clone(whole)
		damaged[n] ^= 1
		if _, err := ReadSnapshot(bytes.NewReader(damaged)); err == nil {
			t.Errorf("byte %d changed, and the snapshot was accepted", n)
		}
	}
	if _, err := ReadSnapshot(bytes.NewReader(append(bytes.Clone(whole), 0))); err == nil {
		t.Error("a trailing byte was accepted")
	}
}

// setCapacityOnly changes the capacity like a Resize that forgets the waiters.
func setCapacityOnly(s *State, sem *semState, capacity int64) { s.mutable(sem).capacity = capacity }

// misplace moves a group, whatever its state.
func misplace(s *State, sem *semState, name string, to place) {
	sc := s.mutableScheduler(sem)
	g := sc.byName.get(name)
	sc.untrack(g)
	g.place = to
	sc.groups.Set(g.id, g.storedGroup)
	sc.track(g)
	s.schedule(sem)
}

// restart returns the state of a node that starts from a snapshot of s. It does not check the scheduling.
func restart(t fataler, s *State) *State {
	t.Helper()
	restarted, err := ReadSnapshot(bytes.NewReader(snapshotOf(t, s)))
	if err != nil {
		t.Fatalf("read snapshot: %v", err)
	}
	if err := restarted.checkIntegrity(); err != nil {
		t.Fatalf("check after reading a snapshot: %v", err)
	}
	return restarted
}

func TestBadlyScheduledStateIsRead(t *testing.T) {
	// Each key is a part of the error that check must report.
	for symptom, bug := range map[string]func(*State, *semState){
		"could have been granted":   func(s *State, sem *semState) { setCapacityOnly(s, sem, 4) },
		"more than it can ever get": func(s *State, sem *semState) { setCapacityOnly(s, sem, 1) },
		"in the wrong place":        func(s *State, sem *semState) { misplace(s, sem, "g", placeNone) },
	} {
		t.Run(symptom, func(t *testing.T) {
			s := New()
			applyAll(t, s, 0,
				semaphore.Create{Key: "k", Capacity: 2},
				acquire("holder", 2, time.Hour, 0),
				semaphore.Acquire{Key: "k", Holder: "waiter", Group: "g", Permits: 2, Wait: time.Minute})
			bug(s, s.byName.get("k"))

			restarted := restart(t, s)
			if err := restarted.check(); err == nil || !strings.Contains(err.Error(), symptom) {
				t.Errorf("the check reports %v, want %q", err, symptom)
			}

			// The damage ends with the wait, at the latest.
			applyAll(t, restarted, Time(micros(2*time.Minute)), Noop{})
			if err := restarted.check(); err != nil {
				t.Errorf("after the end of the wait: %v", err)
			}
		})
	}
}

// Before each entry, a bug schedules a random state badly. Apply must return, and a replica that restarts must agree with
// one that does not.
func TestBadSchedulingCannotCrashOrSplitTheReplicas(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := newGenerator(NewestVersion, seededIntN(rapid.Uint64().Draw(rt, "seed")))
		running := New()
		for range 40 {
			if sem := running.byName.get(g.key()); sem != nil {
				scheduleBadly(g, running, sem)
			}
			restarted := restart(rt, running)

			entry := g.step(running).encode()
			mustApply(rt, running, entry, wantAll)
			mustApply(rt, restarted, entry, nil)
			if err := running.checkIntegrity(); err != nil {
				rt.Fatalf("check: %v", err)
			}
			if !bytes.Equal(snapshotOf(rt, running), snapshotOf(rt, restarted)) {
				rt.Fatalf("the replicas differ")
			}
		}
	})
}

// scheduleBadly changes the capacity of sem, or the place of one of its groups, and does nothing that should follow.
func scheduleBadly(g *generator, s *State, sem *semState) {
	sc := sem.rec.scheduler
	if sc == nil || sc.groups.Len() == 0 || g.n(0, 2) == 0 {
		setCapacityOnly(s, sem, int64(g.n(0, 6)))
		return
	}

	const unknownPlace = placeIdle + 1
	name := pick(g, sc.groups.Values()...).name
	misplace(s, sem, name, pick(g, placeNone, placeByTime, placeByShare, placeAsleep, placeIdle, unknownPlace))
}

func TestReadSnapshotDoesNotBufferItsInput(t *testing.T) {
	s := withHolders(t, 0, 0)
	for i := range 10_000 {
		applyAll(t, s, 0, semaphore.Acquire{Key: "k", Holder: fmt.Sprint(i), Label: strings.Repeat("x", 1000), Permits: 1})
	}
	data := snapshotOf(t, s)
	mustReadSnapshot(t, data)
	// The new state is about as large as the snapshot. A second copy would double that.
	if got, limit := allocated(func() { ReadSnapshot(bytes.NewReader(data)) }), uint64(len(data))*3/2; got > limit {
		t.Errorf("got %d bytes allocated for a snapshot of %d, want at most %d", got, len(data), limit)
	}
}

func TestReadSnapshotAcceptsItemsOfAnySize(t *testing.T) {
	const ranges = flushSize // their encoding exceeds the buffers
	s := withHolders(t, 2*ranges, time.Hour)
	var requests []semaphore.Request
	for i := range ranges {
		requests = append(requests, release(fmt.Sprintf("holder-%09d", 2*i)))
	}
	applyAll(t, s, 1, append(requests, acquire("fragmented", ranges, 0, 0))...)
	long := strings.Repeat("x", maxText)
	for i := range 9 {
		key := long[i*1000:]
		applyAll(t, s, 1, semaphore.Create{Key: key, Capacity: 1},
			semaphore.Acquire{Key: key, Holder: long, Label: long, Permits: 1},
			semaphore.Acquire{Key: key, Holder: long[1:], Label: long, Permits: 1, Wait: time.Hour})
	}
	want := snapshotOf(t, s)
	got, err := ReadSnapshot(iotest.HalfReader(bytes.NewReader(want)))
	if err != nil || !bytes.Equal(snapshotOf(t, got), want) {
		t.Errorf("the state that was read differs (error %v)", err)
	}
}

func TestReadSnapshotReturnsReadErrors(t *testing.T) {
	data, want := snapshotOf(t, withHolders(t, 10_000, time.Hour)), errors.New("disk failure")
	for _, n := range []int{0, len(data) / 2, len(data)} {
		if _, err := ReadSnapshot(io.MultiReader(bytes.NewReader(data[:n]), iotest.ErrReader(want))); !errors.Is(err, want) {
			t.Errorf("after %d bytes: got %v, want %v", n, err, want)
		}
	}
}
