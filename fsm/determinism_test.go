package fsm

import (
	"bytes"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// play builds one random entry, applies it to s and remembers the tickets of its replies.
func (g *generator) play(s *State, clock, number *int64) []byte {
	*clock += int64(g.n("pause", 0, 40)) * 1000
	b := newEntry(testTerm)
	if g.chance("loss", 5) {
		b.Disconnect(uint64(g.n("lost", 1, 2)), ms(30))
	}
	var requests []semaphore.Request
	from, first := uint64(g.n("from", 1, 2)), uint64(*number)
	if !g.chance("tick", 20) {
		b.beginBatch(from, first, smallLimits())
		for range g.n("requests", 1, 5) {
			q := g.request()
			b.addRequests(AppendRequest(nil, q), 1)
			requests = append(requests, q)
		}
		*number += int64(len(requests))
	}
	entry := b.Seal(Time(*clock), int64(g.n("wall", 0, 50)))
	out, err := s.Apply(entry, testTerm, wantAll)
	if err != nil {
		g.Fatalf("apply: %v", err)
	}
	for i, q := range requests {
		g.note(semaphore.Ticket{Process: from, Number: first + uint64(i)}, q, out.Batches[0].Replies[i])
	}
	return entry
}

// TestSameLogGivesTheSameBytes applies one log to three states. The second goes through snapshot and
// restore at random points, and nobody listens to it; the third is snapshotted and goes on.
func TestSameLogGivesTheSameBytes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		limit := rapid.SampledFrom([]int{0, 1, 2, sweepLimit}).Draw(rt, "sweep limit")
		g := &generator{T: rt}
		first, second, third := withSweepLimit(New(), limit), withSweepLimit(New(), limit), withSweepLimit(New(), limit)
		clock, number := int64(0), int64(1)
		var open *Snapshot
		var openBytes []byte
		for range g.n("entries", 1, 50) {
			entry := g.play(first, &clock, &number)
			mustApply(rt, second, entry, nil)
			mustApply(rt, third, entry, func(process uint64) bool { return process == 2 })
			if g.chance("nodes", 20) {
				ids := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 1, 3, rapid.ID).Draw(rt, "ids")
				for _, s := range []*State{first, second, third} {
					s.SetNodes(ids)
				}
			}
			if g.chance("restore", 25) {
				second = withSweepLimit(mustRestore(rt, snapshotBytes(rt, second)), limit)
			}
			if open == nil && g.chance("snapshot", 30) {
				openBytes = snapshotBytes(rt, third)
				open = third.Snapshot()
			} else if open != nil && g.chance("write", 30) {
				var b bytes.Buffer
				if _, err := open.WriteTo(&b); err != nil || !bytes.Equal(b.Bytes(), openBytes) {
					rt.Fatalf("a snapshot written late differs from one written at once (%v)", err)
				}
				open.Release()
				open = nil
			}
			want := snapshotBytes(rt, first)
			if !bytes.Equal(want, snapshotBytes(rt, second)) {
				rt.Fatalf("the restored state differs")
			}
			if !bytes.Equal(want, snapshotBytes(rt, third)) {
				rt.Fatalf("the snapshotted state differs")
			}
			for _, s := range []*State{first, second, third} {
				if err := s.Check(); err != nil {
					rt.Fatalf("check: %v", err)
				}
			}
		}
	})
}

func mustApply(rt *rapid.T, s *State, entry []byte, wanted func(uint64) bool) {
	if _, err := s.Apply(entry, testTerm, wanted); err != nil {
		rt.Fatalf("apply: %v", err)
	}
}

func mustRestore(rt *rapid.T, data []byte) *State {
	s, err := Restore(bytes.NewReader(data))
	if err != nil {
		rt.Fatalf("restore: %v", err)
	}
	return s
}

// TestSnapshotIsWrittenBesideApply is for the race detector, and for the bytes.
func TestSnapshotIsWrittenBesideApply(t *testing.T) {
	s := withHolders(t, 2_000, time.Hour)
	applyAll(t, s, 1, semaphore.Create{Key: "k2", Capacity: 1, Settings: semaphore.Settings{Quarantine: semaphore.Some(ms(5))}})
	clock := Time(1)
	for range 20 {
		want := snapshotOf(t, s)
		var got bytes.Buffer
		var writing sync.WaitGroup
		sn := s.Snapshot()
		writing.Go(func() {
			if _, err := sn.WriteTo(&got); err != nil {
				t.Error(err)
			}
		})
		for range 20 {
			clock += 1000
			applyAll(t, s, clock, mixedRequests(int(clock/1000))...)
		}
		writing.Wait()
		sn.Release()
		if !bytes.Equal(got.Bytes(), want) {
			t.Fatal("a snapshot written beside Apply differs from one written at once")
		}
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
	}
}

// mixedRequests returns requests that change a bit of everything.
func mixedRequests(i int) []semaphore.Request {
	name := func(n int) string {
		return "holder-00000" + string([]byte{'0' + byte(n/1000%10), '0' + byte(n/100%10), '0' + byte(n/10%10), '0' + byte(n%10)})
	}
	return []semaphore.Request{
		semaphore.Renew{Key: "k", Holder: name(i * 7 % 2000), Lease: time.Hour},
		semaphore.Release{Key: "k", Holder: name(i * 11 % 2000)},
		semaphore.Acquire{Key: "k", Holder: name(i * 13 % 2000), Permits: 1},
		semaphore.Acquire{Key: "k2", Holder: name(i), Permits: 1, Lease: ms(2), Wait: ms(5)},
		semaphore.Acquire{Key: "k2", Holder: name(i + 1), Permits: 1, Lease: ms(2), Wait: ms(5)},
		semaphore.Acquire{Key: "k2", Holder: name(i + 1), Permits: 1, Lease: ms(2), Wait: ms(9)},
		semaphore.Resize{Key: "k2", Capacity: int64(1 + i%2)},
		semaphore.Acquire{Key: name(i % 50), Holder: "h", Permits: 1, Lease: ms(3), Create: true, Capacity: 1},
		semaphore.Delete{Key: name((i + 25) % 50), Force: true},
	}
}
