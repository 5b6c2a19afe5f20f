package mirror

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
)

const start = 1_800_000_000_000_000

func micros(d time.Duration) int64 { return d.Microseconds() }

// A fake is a semaphore as Redis would store it. Its methods are calls, and return their journals.
type fake struct {
	stamp      int64
	isExplicit bool
	isDeleted  bool
	lastToken  int64
	releases   int64
	grants     map[int]script.Sighting // by slot
}

func newFake() *fake { return &fake{stamp: start, grants: map[int]script.Sighting{}} }

// state packs a script.State.
func (f *fake) state() script.State {
	packed := []byte{1}
	if f.isDeleted {
		packed[0] = 0
	}
	const revision = 1
	for _, field := range [13]int64{1: revision, 4: f.lastToken, 5: int64(len(f.grants)), 10: f.releases} {
		packed = binary.LittleEndian.AppendUint64(packed, math.Float64bits(float64(field)))
	}
	packed = append(packed, 0, 0) // the length of the sparse fields
	if !f.isExplicit {
		packed = msgp.AppendMapHeader(packed, 2)
		packed = msgp.AppendInt(msgp.AppendString(packed, "implicit"), 1)
		packed = msgp.AppendInt(msgp.AppendString(packed, "idle_ms"), 1)
	}
	return script.State(packed)
}

func (f *fake) call(change func() []script.Sighting) *script.Journal {
	f.stamp++
	j := &script.Journal{Stamp: f.stamp, Before: f.state()}
	j.Sightings = change()
	j.After = f.state()
	if j.Before.Grants() == 0 || j.After.Grants() == 0 {
		j.Horizon = script.Horizon{Stamp: f.stamp, Token: f.lastToken}
	}
	return j
}

// toggle grants a slot, or releases it.
func (f *fake) toggle(slot int, lease time.Duration) *script.Journal {
	return f.call(func() []script.Sighting {
		if held, ok := f.grants[slot]; ok {
			delete(f.grants, slot)
			f.releases++
			return []script.Sighting{{Stamp: f.stamp, Token: held.Token, Slot: slot}}
		}
		f.lastToken++
		record := binary.LittleEndian.AppendUint64(nil, math.Float64bits(float64((f.stamp+micros(lease))/1000)))
		f.grants[slot] = script.Sighting{Stamp: f.stamp, Token: f.lastToken, Slot: slot, Member: "holder", Record: string(record)}
		return []script.Sighting{f.grants[slot]}
	})
}

func (f *fake) read() *script.Journal {
	j := f.call(func() []script.Sighting { return slices.Collect(maps.Values(f.grants)) })
	for i := range j.Sightings {
		j.Sightings[i].Stamp = f.stamp
	}
	j.Horizon = script.Horizon{Stamp: f.stamp, Token: f.lastToken}
	return j
}

func tokensOf(sightings []script.Sighting) (held []int64) {
	for _, s := range sightings {
		if !s.HasEnded() {
			held = append(held, s.Token)
		}
	}
	slices.Sort(held)
	return held
}

// wantNoFalseEnd checks that a restore from the copy would end no grant that is held, and would put back those of known.
func wantNoFalseEnd(t *testing.T, m *Mirror, f *fake, known map[int64]bool) {
	t.Helper()
	j := m.Copy("k")
	for slot, held := range f.grants {
		index := slices.IndexFunc(j.Sightings, func(s script.Sighting) bool { return s.Slot == slot })
		if index >= 0 && j.Sightings[index].Token == held.Token && !j.Sightings[index].HasEnded() {
			continue
		}
		if known[held.Token] || held.Token <= j.Horizon.Token || (index >= 0 && j.Sightings[index].Token >= held.Token) {
			t.Fatalf("the grant %+v is held, but the copy is %+v", held, j)
		}
	}

	var size int64
	for _, s := range j.Sightings {
		size += sizeOf(s)
	}
	if m.Used() != size {
		t.Fatalf("the mirror counts %d bytes, but has %d", m.Used(), size)
	}
}

// Three servers change one semaphore. Their messages are late and in any order, and in half the runs some are lost.
func TestCopiesNeverEndAHeldGrantAndConverge(t *testing.T) {
	type server struct {
		Mirror
		outbox Outbox
		inbox  []script.Journal
		known  map[int64]bool // the tokens of the grants that it has seen
	}
	apply := func(s *server, j *script.Journal) {
		s.Apply("k", j)
		for _, token := range tokensOf(j.Sightings) {
			s.known[token] = true
		}
	}

	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		losesMessages := seed%2 == 1
		slots := 1 + random.IntN(6)
		f := newFake()
		f.isExplicit = true
		servers := []*server{{known: map[int64]bool{}}, {known: map[int64]bool{}}, {known: map[int64]bool{}}}
		send := func(from *server) {
			for _, j := range from.outbox.Journals {
				for _, to := range servers {
					if to != from && (!losesMessages || random.IntN(3) > 0) {
						to.inbox = append(to.inbox, j)
					}
				}
			}
			from.outbox = Outbox{}
		}
		receive := func(s *server) {
			i := random.IntN(len(s.inbox))
			apply(s, &s.inbox[i])
			s.inbox = slices.Delete(s.inbox, i, i+1)
		}

		for range 100 {
			s := servers[random.IntN(1+random.IntN(len(servers)))]
			switch n := random.IntN(20); {
			case n < 10:
				j := f.toggle(random.IntN(slots), time.Hour)
				apply(s, j)
				s.outbox.Add("k", j)
			case n < 13:
				send(s)
			case n < 18 && len(s.inbox) > 0:
				receive(s)
			case n == 18:
				apply(s, f.read())
			case n == 19:
				apply(s, new(servers[random.IntN(len(servers))].Copy("k")))
			}
			wantNoFalseEnd(t, &s.Mirror, f, s.known)
		}

		for _, s := range servers {
			send(s)
		}
		want := tokensOf(slices.Collect(maps.Values(f.grants)))
		for _, s := range servers {
			for len(s.inbox) > 0 {
				receive(s)
			}
			if losesMessages && len(s.Outdated(map[string]script.State{"k": f.state()}, f.stamp)) > 0 {
				s.Apply("k", f.read())
			}
			if got := tokensOf(s.Copy("k").Sightings); !slices.Equal(got, want) {
				t.Fatalf("seed %d: a copy has the grants %v, want %v", seed, got, want)
			}
		}
	}
}

func TestOutboxHasOneSightingForEachSlot(t *testing.T) {
	f := newFake()
	var outbox Outbox
	var peer Mirror
	peer.Apply("k", f.toggle(9, time.Hour))
	for i := range 1002 {
		outbox.Add("k", f.toggle(i%2, time.Hour))
	}
	for name, j := range outbox.Journals {
		if len(j.Sightings) != 2 {
			t.Errorf("got %d sightings, want 2", len(j.Sightings))
		}
		peer.Apply(name, &j)
	}
	if outdated := peer.Outdated(map[string]script.State{"k": f.state()}, f.stamp); len(outdated) > 0 {
		t.Error("a peer that has missed nothing must read the semaphore")
	}
}

func TestMirrorKeepsOnlyWhatWouldBeMissed(t *testing.T) {
	var m Mirror
	use := func(name string, f *fake, calls int, lease time.Duration) {
		for range calls {
			m.Apply(name, f.toggle(0, lease))
		}
	}
	explicit, deleted := newFake(), newFake()
	explicit.isExplicit = true
	deleted.isDeleted = true
	use("held", newFake(), 1, time.Second)
	use("short", newFake(), 2, time.Second)
	use("long", newFake(), 2, time.Hour)
	use("explicit", explicit, 2, time.Second)
	m.Apply("deleted", deleted.read())
	m.Apply("looked at", newFake().read())

	for _, step := range []struct {
		after time.Duration
		want  string
	}{
		{timing.MinEnded - time.Second, "[deleted explicit held long short]"},
		{timing.MinEnded + time.Second, "[deleted explicit held long]"},
		{timing.MaxEnded + time.Second, "[explicit held]"},
	} {
		m.EndWalk(start + micros(step.after))
		if got := fmt.Sprint(slices.Sorted(maps.Keys(m.copies))); got != step.want {
			t.Errorf("after %v: got %s, want %s", step.after, got, step.want)
		}
	}
}

func TestNamesThatAreUsedOnceAreBounded(t *testing.T) {
	var m Mirror
	m.Apply("held", newFake().toggle(0, time.Hour))
	f := newFake()
	granted, released := f.toggle(0, time.Hour), f.toggle(0, 0)
	for i := range maxResting + 100 {
		m.Apply(fmt.Sprint(i), granted)
		m.Apply(fmt.Sprint(i), released)
	}
	if len(m.copies) != maxResting+1 || m.copies["held"] == nil || m.copies["99"] != nil {
		t.Errorf("got %d copies, want the held one and the last %d", len(m.copies), maxResting)
	}
}

func TestWalkFindsSemaphoresThatHaveLeftTheRegistry(t *testing.T) {
	var m Mirror
	f := newFake()
	j := f.toggle(0, time.Hour)
	m.Apply("listed", j)
	m.Apply("unlisted", j)
	walk := f.stamp + 1
	m.Outdated(map[string]script.State{"listed": f.state()}, walk)
	f.stamp += 10
	m.Apply("created meanwhile", f.read())

	if got := fmt.Sprint(m.EndWalk(walk)); got != "[unlisted]" {
		t.Errorf("got %s, want [unlisted]", got)
	}
}

func TestPlanRestoresOnlyWhatRedisLacks(t *testing.T) {
	f := newFake()
	f.isExplicit = true
	earlier := f.toggle(0, time.Hour)
	known := f.toggle(1, time.Hour)
	later := f.toggle(0, 0)
	queue := []*script.Op{{Request: script.Revoke{}}}
	muchLater := f.stamp + micros(timing.Tombstone+time.Second)

	for _, tt := range []struct {
		name   string
		stored script.State
		queue  []*script.Op
		loss   Loss
		steps  int
	}{
		{"Redis is empty", "", nil, Loss{Now: f.stamp}, 5},
		{"Redis is behind", earlier.After, nil, Loss{}, 5},
		{"the copy has moved on since the state was read", earlier.After, nil, Loss{Heard: earlier.Stamp}, 0},
		{"Redis has it", known.After, nil, Loss{HasLostWrites: true}, 0},
		{"Redis is ahead", later.After, nil, Loss{HasLostWrites: true}, 0},
		{"waiters after a loss", known.After, queue, Loss{HasLostWrites: true}, 6},
		{"waiters after a silence", known.After, queue, Loss{}, 0},
		{"a tombstone may have expired", "", nil, Loss{Now: muchLater}, 0},
		{"Redis was down for that long", "", nil, Loss{Now: muchLater, HasLostWrites: true}, 5},
	} {
		var m Mirror
		m.Apply("k", earlier)
		m.Apply("k", known)
		m.MarkAll(func(string) bool { return true })
		if m.Revision("k") != script.LostRevision {
			t.Errorf("%s: a marked semaphore takes calls", tt.name)
		}
		if got := len(m.Plan("k", tt.stored, tt.queue, tt.loss)); got != tt.steps {
			t.Errorf("%s: got %d steps, want %d", tt.name, got, tt.steps)
		}
	}
}
