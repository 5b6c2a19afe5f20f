package script

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// TestTheBooksAlwaysBalance has two servers with lines of their own do whatever can be asked for, in any order. After
// each call, free and held permits are the capacity, and no slot has two grants.
func TestTheBooksAlwaysBalance(t *testing.T) {
	first, n := newRig(t, "--maxmemory-policy", "noeviction"), 0
	rigs := []*rig{first, first.beside()}
	rapid.Check(t, func(t *rapid.T) {
		n++
		first.do("CONFIG", "SET", "maxmemory", 0)
		key := fmt.Sprintf("k%d", n)
		capacity := rapid.Int64Range(1, 5).Draw(t, "capacity")
		var set semaphore.Settings
		if rapid.Bool().Draw(t, "quarantine") {
			set.Quarantine = semaphore.Some(2 * time.Millisecond)
		}
		first.create(key, capacity, set)
		for i := range rapid.IntRange(5, 25).Draw(t, "calls") {
			r := rapid.SampledFrom(rigs).Draw(t, "server")
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0:
				if to := rapid.Int64Range(0, 5).Draw(t, "capacity"); r.care(semaphore.Resize{Key: key, Capacity: to}).Err == nil {
					capacity = to // there was memory
				}
			case 1:
				r.care(semaphore.Reconcile{Key: key})
			case 2:
				r.tend(key)
			case 3:
				r.do("CONFIG", "SET", "maxmemory", rapid.IntRange(0, 1).Draw(t, "maxmemory"))
			default:
				r.step(key, drawStep(t, r, key, i))
			}
			r.inner(key)
			r.balanced(t, key, capacity)
		}
	})
}

// drawStep draws requests and waiters of a server.
func drawStep(t *rapid.T, r *rig, key string, number int) *Step {
	s := &Step{}
	for i, q := range rapid.SliceOfN(rapid.Custom(drawOp), 0, 4).Draw(t, "ops") {
		q = at(key, q, func(int64, string) int64 { return 0 })
		if a, ok := q.(semaphore.Acquire); ok && a.Lease == 0 {
			a.Lease = time.Millisecond
			q = a
		}
		s.Ops = append(s.Ops, Op{Request: q, Ticket: semaphore.Ticket{Process: r.server, Number: uint64(1000*number + i + 1)}})
	}
	for i := range rapid.IntRange(0, 3).Draw(t, "waiters") {
		c := waiter(fmt.Sprint("w", r.server, ".", i), rapid.Int64Range(1, 2).Draw(t, "permits"), int64(100*number+i+1))
		c.Acquire.Key = key
		s.Candidates = append(s.Candidates, c)
	}
	if len(s.Candidates) > 0 {
		s.Head = s.Candidates[0].Arrival
	}
	return s
}

// balanced wants free and held permits to be the capacity, or what is held where that is more.
func (r *rig) balanced(t *rapid.T, key string, capacity int64) {
	r.Helper()
	held := r.do("ZCARD", r.lib.layout.Holders(key)).(int64)
	if got := r.permits(key); got != max(capacity, held) {
		t.Fatalf("permits: got %d, %d of them held, want %d", got, held, capacity)
	}
	slots := map[int64]string{}
	for _, row := range r.holders(key) {
		if other, taken := slots[row.Slot]; taken {
			t.Fatalf("slot %d: %q and %q have it", row.Slot, other, row.Holder)
		}
		slots[row.Slot] = row.Holder
	}
}
