package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// The guarded resource keeps one row per slot. A write presents its token and all its slots; it passes
// when every row's token is at most its own, and raises them. The guarantees are:
//
//	order      in each slot, accepted writes have tokens that do not fall;
//	exclusion  grants whose accepted writes interleave have disjoint slots;
//	liveness   a live grant's write is never refused.
//
// A row that is added starts at the semaphore's last token. Starting at 0 would admit holders that
// were fenced off before the row was deleted.
type resource struct {
	rows    []int64
	weak    bool // only the lowest slot of a write is looked at
	zero    bool // a new row begins at 0
	history []write
}

type write struct {
	token int64
	slots []int64
}

func (r *resource) write(w write) bool {
	checked := w.slots
	if r.weak {
		checked = checked[:1]
	}
	for _, slot := range checked {
		if slot >= int64(len(r.rows)) || r.rows[slot] > w.token {
			return false
		}
	}
	for _, slot := range checked {
		r.rows[slot] = w.token
	}
	r.history = append(r.history, w)
	return true
}

// resize adds or deletes rows.
func (r *resource) resize(rows, latest int64) {
	if r.zero {
		latest = 0
	}
	for int64(len(r.rows)) < rows {
		r.rows = append(r.rows, latest)
	}
	r.rows = r.rows[:rows]
}

// violation returns the property that the accepted writes violate, or "".
func (r *resource) violation() string {
	latest := make(map[int64]int64) // slot -> token
	first, last := make(map[int64]int), make(map[int64]int)
	var grants []write
	for i, w := range r.history {
		for _, slot := range w.slots {
			if latest[slot] > w.token {
				return fmt.Sprintf("order: slot %d was written under token %d after %d", slot, w.token, latest[slot])
			}
			latest[slot] = w.token
		}
		if _, seen := first[w.token]; !seen {
			first[w.token] = i
			grants = append(grants, w)
		}
		last[w.token] = i
	}
	for i, g := range grants {
		for _, h := range grants[i+1:] {
			if first[h.token] < last[g.token] && slices.ContainsFunc(g.slots, func(s int64) bool { return slices.Contains(h.slots, s) }) {
				return fmt.Sprintf("exclusion: tokens %d and %d interleave, with slots %v and %v", g.token, h.token, g.slots, h.slots)
			}
		}
	}
	return ""
}

// fencing simulates holders that keep writing after their leases expire, and an operator who resizes.
type fencing struct {
	intN     func(n int) int // 0 … n-1
	s        *State
	now      int64
	number   int
	grants   []heldGrant // as their holders believe
	capacity int64
	rows     *resource
}

type heldGrant struct {
	holder string
	write
}

func (f *fencing) do(q semaphore.Request) semaphore.Reply {
	out, err := rewind(f.s).Apply(entryOf(Time(f.now*1000), q), testTerm, wantAll)
	if err != nil {
		panic(err)
	}
	for _, e := range out.Events {
		if g, ok := e.Reply.Value.(*semaphore.Grant); ok {
			f.hold(g)
		}
	}
	return out.Batches[0].Replies[0]
}

func (f *fencing) hold(g *semaphore.Grant) {
	held := heldGrant{holder: g.Holder, write: write{token: g.Token}}
	for _, r := range g.Slots {
		for slot := r.First; slot <= r.Last; slot++ {
			held.slots = append(held.slots, slot)
		}
	}
	f.grants = append(f.grants, held)
}

// run runs the simulation and returns the first violation, or "".
func (f *fencing) run(steps int) string {
	f.capacity = 3
	f.do(semaphore.Create{Key: "k", Capacity: f.capacity})
	f.rows.resize(f.capacity, 0)
	for range steps {
		f.now += int64(f.intN(8))
		if broken := f.step(); broken != "" {
			return broken
		}
	}
	return f.rows.violation()
}

func (f *fencing) step() string {
	d := f.intN(100)
	switch {
	case d < 30:
		f.number++
		q := semaphore.Acquire{Key: "k", Holder: fmt.Sprint(f.number), Permits: int64(1 + f.intN(3)), Lease: ms(int64(5 + f.intN(30))), Wait: ms(int64(f.intN(40)))}
		if g, ok := f.do(q).Value.(*semaphore.Grant); ok {
			f.hold(g)
		}
	case d < 36:
		f.resize(int64(1 + f.intN(5)))
	case d < 40:
		f.trim()
	case len(f.grants) == 0:
	case d < 90:
		return f.write(f.grants[f.intN(len(f.grants))])
	case d < 95:
		g := f.grants[f.intN(len(f.grants))]
		f.do(semaphore.Renew{Key: "k", Holder: g.holder, Token: g.token})
	default:
		// Another thread of the holder may still write after this release.
		g := f.grants[f.intN(len(f.grants))]
		f.do(semaphore.Release{Key: "k", Holder: g.holder, Token: g.token})
	}
	return ""
}

func (f *fencing) write(g heldGrant) string {
	live := f.do(semaphore.Check{Key: "k", Holder: g.holder, Token: g.token}).Value == semaphore.Number(1)
	if !f.rows.write(g.write) && live {
		return fmt.Sprintf("liveness: token %d with slots %v was refused; rows %v", g.token, g.slots, f.rows.rows)
	}
	return ""
}

// resize follows the rule: rows are added before the capacity grows.
func (f *fencing) resize(capacity int64) {
	f.capacity = capacity
	if capacity > int64(len(f.rows.rows)) {
		f.rows.resize(capacity, f.info().LastToken)
	}
	f.do(semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(capacity)})
}

// trim deletes the rows that are not needed any more.
func (f *fencing) trim() {
	if rows := f.info().FencingRows; rows < int64(len(f.rows.rows)) {
		f.rows.resize(rows, 0)
	}
}

func (f *fencing) info() *semaphore.Info {
	return f.do(semaphore.Inspect{Key: "k"}).Value.(*semaphore.Info)
}

func TestFencingKeepsOrderExclusionAndLiveness(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		f := &fencing{s: New(), rows: &resource{}}
		f.intN = func(n int) int { return rapid.IntRange(0, n-1).Draw(rt, "n") }
		if broken := f.run(rapid.IntRange(1, 150).Draw(rt, "steps")); broken != "" {
			rt.Fatal(broken)
		}
		if err := f.s.check(); err != nil {
			rt.Fatal(err)
		}
	})
}

// TestFencingByAWeakerRuleFails checks that the simulation catches a resource that checks only the lowest
// slot, or starts new rows at 0.
func TestFencingByAWeakerRuleFails(t *testing.T) {
	caught := func(kind resource) (n int, example string) {
		for seed := range uint64(200) {
			f := &fencing{s: New(), rows: &kind, intN: seededIntN(seed)}
			*f.rows = resource{weak: kind.weak, zero: kind.zero}
			if broken := f.run(300); broken != "" {
				n, example = n+1, broken
			}
		}
		return n, example
	}

	if n, example := caught(resource{}); n != 0 {
		t.Errorf("the rule was broken in %d histories, for example %s", n, example)
	}
	for name, kind := range map[string]resource{"lowest slot alone": {weak: true}, "new rows at 0": {zero: true}} {
		n, example := caught(kind)
		t.Logf("%s: caught in %d of 200 histories, for example %s", name, n, example)
		if n == 0 {
			t.Errorf("%s: not caught in any history", name)
		}
	}
}
