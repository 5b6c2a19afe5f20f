package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// TestSlotsAreTheLowestFreeOnes compares with a plain set.
func TestSlotsAreTheLowestFreeOnes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var s slots
		var held [][]semaphore.Range
		taken := make(map[int64]bool)
		for range rapid.IntRange(1, 100).Draw(rt, "steps") {
			if len(held) == 0 || rapid.Bool().Draw(rt, "take") {
				n := rapid.Int64Range(1, 9).Draw(rt, "n")
				var want []int64
				for slot := int64(0); int64(len(want)) < n; slot++ {
					if !taken[slot] {
						want = append(want, slot)
						taken[slot] = true
					}
				}
				got := s.take(n, nil)
				if !slices.Equal(got, asRanges(want)) {
					rt.Fatalf("got %v, want %v", got, asRanges(want))
				}
				held = append(held, got)
				wantTopTaken(rt, &s)
				continue
			}
			i := rapid.IntRange(0, len(held)-1).Draw(rt, "put")
			for _, r := range held[i] {
				for slot := r.First; slot <= r.Last; slot++ {
					delete(taken, slot)
				}
			}
			s.put(held[i])
			held = slices.Delete(held, i, i+1)
			var want slots
			if want.occupy(slices.Concat(held...)); !slices.Equal(s.list(), want.list()) {
				rt.Fatalf("got free %v, want %v", s.list(), want.list())
			}
			wantTopTaken(rt, &s)
			wantTopTaken(rt, &want)
		}
	})
}

// wantTopTaken checks that the highest gap is not adjacent to the top.
func wantTopTaken(rt *rapid.T, s *slots) {
	if s.gaps == nil {
		return
	}
	if first, last, ok := s.gaps.Max(); !ok || last+1 >= s.top {
		rt.Fatalf("got gap %d-%d below the top %d, want a slot in use between them", first, last, s.top)
	}
}

func TestLargestCapacityCostsNothing(t *testing.T) {
	var s slots
	all := s.take(semaphore.MaxCapacity, nil)
	if want := (semaphore.Range{First: 0, Last: semaphore.MaxCapacity - 1}); !slices.Equal(all, []semaphore.Range{want}) {
		t.Fatalf("got %v, want %v", all, want)
	}
	s.put(all)
	if s.top != 0 || s.gaps != nil {
		t.Errorf("got top %d and gaps %v, want none", s.top, s.gaps)
	}
}

// withScatteredSlots returns a node on which the holders "1", "3", … have the odd slots below 2*gaps.
func withScatteredSlots(t *testing.T, gaps int, capacity int64) *node {
	n := newNode(t)
	requests := []semaphore.Request{semaphore.Create{Key: "k", Capacity: capacity}}
	for i := range 2 * gaps {
		requests = append(requests, acquire(fmt.Sprint(i), 1, time.Hour, 0))
	}
	for i := range gaps {
		requests = append(requests, release(fmt.Sprint(2*i)))
	}
	n.at(0, requests...)
	return n
}

func TestRequestWaitsWhileItsSlotsWouldBeTooScattered(t *testing.T) {
	const limit = semaphore.MaxRanges
	n := withScatteredSlots(t, 2*limit, 4*limit)
	if g := n.grant(n.at(0, acquire("at the limit", limit, 0, 0))); len(g.Slots) != limit {
		t.Errorf("got %d ranges, want %d", len(g.Slots), limit)
	}
	n.at(0, release("at the limit"))

	wantNil(t, n.at(0, acquire("large", limit+1, 0, 0)))
	wantQueued(t, n.at(0, acquire("large", limit+1, 0, time.Minute)))
	n.at(0, release("1")) // joins two gaps
	if got := n.granted(); !slices.Equal(got, []string{"large"}) {
		t.Errorf("got grants to %v, want large", got)
	}
}

func TestScatteredGrantEndsWithTheSlotsAboveAllOthers(t *testing.T) {
	const limit = semaphore.MaxRanges
	const top = 4 * limit
	n := withScatteredSlots(t, top/2, top+500)
	wantNil(t, n.at(0, acquire("too large", limit+500, 0, 0)))

	slots := n.grant(n.at(0, acquire("large", limit+499, 0, 0))).Slots
	want := semaphore.Range{First: top, Last: top + 499}
	if last := slots[len(slots)-1]; len(slots) != limit || last != want {
		t.Errorf("got %d ranges that end with %v, want %d and %v", len(slots), last, limit, want)
	}
}
