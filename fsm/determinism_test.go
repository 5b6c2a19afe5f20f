package fsm

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// TestSameLogGivesTheSameBytes applies one log to replicas that differ in everything that is not in the log.
// Nodes compare checksums of their snapshots, so any difference here would stop a healthy node.
func TestSameLogGivesTheSameBytes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := newGenerator(rapid.IntRange(OldestVersion, NewestVersion).Draw(rt, "version"), rapidIntN(rt))
		limit := drawWorkLimits(g)
		leader := withWorkLimits(New(), limit)    // computes all replies
		silent := withWorkLimits(New(), limit)    // computes none, and takes no snapshot until the end
		restarted := withWorkLimits(New(), limit) // restarts from snapshots
		slow := withWorkLimits(New(), limit)      // computes some replies, and keeps snapshots open
		open := map[*Snapshot][]byte{}
		var want []byte
		for range g.n(10, 80) {
			e := g.step(leader)
			compareResults(rt, e.apply(rt, restarted, wantAll), e.apply(rt, leader, wantAll))
			e.apply(rt, silent, nil)
			e.apply(rt, slow, func(process uint64) bool { return process%2 == 0 })
			for _, a := range g.acquires {
				slow.Lookup(a.Key, a.Holder, a.Ticket)
			}
			want = snapshotOf(rt, leader)
			if !bytes.Equal(snapshotOf(rt, restarted), want) {
				rt.Fatalf("the restarted replica differs")
			}
			if g.chance(30) {
				restarted = withWorkLimits(mustReadSnapshot(rt, want), limit)
			}
			if g.chance(30) {
				open[slow.Snapshot()] = want
			}
		}
		if !bytes.Equal(snapshotOf(rt, silent), want) {
			rt.Fatalf("the replica that computes no replies differs")
		}
		for sn, want := range open {
			var got bytes.Buffer
			if _, err := sn.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
				rt.Fatalf("a snapshot that was written late differs (error %v)", err)
			}
		}
	})
}

// TestSnapshotsAreWrittenConcurrentlyWithApply is most useful with the race detector.
func TestSnapshotsAreWrittenConcurrentlyWithApply(t *testing.T) {
	s := withHolders(t, 2_000, time.Hour)
	applyAll(t, s, 1, semaphore.Create{Key: "k2", Capacity: 1, Settings: semaphore.Settings{Quarantine: semaphore.Some(ms(5))}})
	var writers sync.WaitGroup
	defer writers.Wait()
	for i := range 400 {
		applyAll(t, s, Time(i*1000), mixedRequests(i)...)
		if i%20 > 1 {
			continue
		}
		want, sn := snapshotOf(t, s), s.Snapshot()
		writers.Go(func() {
			defer sn.Release()
			var got bytes.Buffer
			if _, err := sn.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("the snapshot after entry %d changed while it was open (error %v)", i, err)
			}
		})
	}
	if err := s.check(); err != nil {
		t.Error(err)
	}
}

// mixedRequests returns requests that modify grants, waiters, the quarantine and the set of semaphores.
func mixedRequests(i int) []semaphore.Request {
	name := func(n int) string { return fmt.Sprintf("holder-%09d", n) }
	return []semaphore.Request{
		semaphore.Renew{Key: "k", Holder: name(i * 7 % 2000), Lease: time.Hour},
		semaphore.Release{Key: "k", Holder: name(i * 11 % 2000)},
		semaphore.Acquire{Key: "k", Holder: name(i * 13 % 2000), Permits: 1},
		semaphore.Acquire{Key: "k2", Holder: name(i), Permits: 1, Lease: ms(2), Wait: ms(5)},
		semaphore.Acquire{Key: "k2", Holder: name(i + 1), Permits: 1, Lease: ms(2), Wait: ms(5)},
		semaphore.Acquire{Key: "k2", Holder: name(i + 1), Permits: 1, Lease: ms(2), Wait: ms(9)},
		semaphore.Resize{Key: "k2", Capacity: semaphore.SomeInt(int64(1 + i%2))},
		semaphore.Acquire{Key: name(i % 50), Holder: "h", Permits: 1, Lease: ms(3), Create: true, Capacity: 1},
		semaphore.Delete{Key: name((i + 25) % 50), Force: true},
	}
}
