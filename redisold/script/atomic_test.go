package script

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// TestWhatIsRefusedByRedisChangesNothing puts something else in the place of keys of a semaphore, or has Redis miss
// its replicas. Whatever is asked for then either works, or fails by Redis's word and leaves everything as it was.
func TestWhatIsRefusedByRedisChangesNothing(t *testing.T) {
	r, n := newRig(t), 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		r.do("CONFIG", "SET", "min-replicas-to-write", 0)
		r.do("FLUSHALL")
		key := fmt.Sprintf("k%d", n)
		r.furnish(t, key)
		for _, k := range rapid.SliceOfNDistinct(rapid.SampledFrom(r.lib.layout.keysAndRegistry(key)), 0, 2, rapid.ID).Draw(t, "keys") {
			r.do("DEL", k)
			r.do("SET", k, "mine")
		}
		r.do("CONFIG", "SET", "min-replicas-to-write", rapid.IntRange(0, 1).Draw(t, "replicas are missing"))
		before := fmt.Sprint(r.do("DEBUG", "DIGEST"))

		name, call := r.drawCall(t, key)
		_, err := r.send(call)

		if after := fmt.Sprint(r.do("DEBUG", "DIGEST")); err != nil && after != before {
			t.Fatalf("%s: got %v, and something was changed", name, err)
		}
		if err != nil && !strings.HasPrefix(err.Error(), "WRONGTYPE ") && !strings.HasPrefix(err.Error(), "NOREPLICAS ") {
			t.Fatalf("%s: got %v, want WRONGTYPE or NOREPLICAS", name, err)
		}
	})
}

// furnish makes a semaphore on which much has happened.
func (r *rig) furnish(t *rapid.T, key string) {
	set := semaphore.Settings{Lease: semaphore.Some(time.Hour)}
	if rapid.Bool().Draw(t, "quarantine") {
		set.Quarantine = semaphore.Some(time.Minute)
	}
	r.create(key, 6, set)
	for _, h := range []string{"a", "b", "c", "d"} {
		r.acquire(key, h, 0)
	}
	r.number(semaphore.Release{Key: key, Holder: rapid.SampledFrom([]string{"a", "d"}).Draw(t, "gone")})
	if rapid.Bool().Draw(t, "a lease has ended") {
		r.number(semaphore.Renew{Key: key, Holder: "b", Lease: time.Millisecond})
		r.pass(time.Millisecond)
	}
	if rapid.Bool().Draw(t, "a permit is caught") {
		r.do("LMOVE", r.lib.layout.Permits(key), r.lib.layout.Caught(key), "RIGHT", "LEFT")
	}
	if rapid.Bool().Draw(t, "somebody waits elsewhere") {
		r.beside().step(key, line(waiter("far", 5, 100)))
	}
}

// drawCall draws a call of any of the scripts that change something.
func (r *rig) drawCall(t *rapid.T, key string) (string, Call) {
	switch name := rapid.SampledFrom([]string{"serve", "serve", "serve", "serve", "create", "resize", "delete", "reconcile", "tend", "inspect"}).Draw(t, "call"); name {
	case "create":
		return name, r.lib.Create(r.stamp(), semaphore.Create{Key: key, Capacity: 6, MinToken: 1 << 52, IfAbsent: true}, 0)
	case "resize":
		return name, r.lib.Resize(r.stamp(), semaphore.Resize{Key: key, Capacity: rapid.Int64Range(0, 9).Draw(t, "capacity")}, r.ticket())
	case "delete":
		return name, r.lib.Delete(r.stamp(), semaphore.Delete{Key: key, Force: true}, r.ticket())
	case "reconcile":
		return name, r.lib.Reconcile(r.stamp(), semaphore.Reconcile{Key: key, Adopt: true, Capacity: 6}, r.ticket(), 0)
	case "tend":
		return name, r.lib.Tend(r.stamp(), key)
	case "inspect":
		return name, r.lib.Inspect(r.stamp(), semaphore.Inspect{Key: key})
	}
	s := &Step{Limits: r.limits}
	for i, q := range rapid.SliceOfN(rapid.Custom(drawOp), 1, 6).Draw(t, "ops") {
		s.Ops = append(s.Ops, Op{Request: at(key, q, func(int64, string) int64 { return 0 }), Ticket: semaphore.Ticket{Process: r.server, Number: uint64(i) + 100}})
	}
	if rapid.Bool().Draw(t, "somebody waits here") {
		s.Candidates, s.Head = []Candidate{waiter("w", 1, 50)}, 50
	}
	c, err := r.lib.Serve(key, r.stamp(), s)
	if err != nil {
		t.Fatal(err)
	}
	return "serve", c
}

// TestWithoutMemoryNoScriptBreaks has Redis run out of memory at any time. What needs some is refused in words, and
// no permit is lost.
func TestWithoutMemoryNoScriptBreaks(t *testing.T) {
	r, n := newRig(t, "--maxmemory-policy", "noeviction"), 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		r.do("CONFIG", "SET", "maxmemory", "0")
		r.do("FLUSHALL")
		key := fmt.Sprintf("k%d", n)
		r.furnish(t, key)
		if rapid.Bool().Draw(t, "permits are missing") {
			r.do("DEL", r.lib.layout.Permits(key))
		}
		before := r.permits(key)
		r.fill()

		for range rapid.IntRange(1, 3).Draw(t, "calls") {
			name, call := r.drawCall(t, key)
			if name == "delete" || name == "resize" || name == "reconcile" {
				before = -1
			}
			if _, err := r.send(call); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}

		r.inner(key)
		if after := r.permits(key); before >= 0 && after != before {
			t.Fatalf("permits: got %d, want %d as before", after, before)
		}
	})
}

// permits are all that there are: free, caught and held.
func (r *rig) permits(key string) int64 {
	r.Helper()
	l := r.lib.layout
	return r.do("LLEN", l.Permits(key)).(int64) + r.do("LLEN", l.Caught(key)).(int64) + r.do("ZCARD", l.Holders(key)).(int64)
}
