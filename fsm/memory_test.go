package fsm

import (
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// maxBytesPerHolder is the most memory that a holder may use, including a tenth of its semaphore.
const maxBytesPerHolder = 250

func heapInUse() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func TestHolderTakesLittleMemory(t *testing.T) {
	const semaphores, holders = 10_000, 10
	before := heapInUse()
	s := New()
	for i := range semaphores {
		key := fmt.Sprintf("semaphore-%06d", i)
		all := []semaphore.Request{semaphore.Create{Key: key, Capacity: holders}}
		for j := range holders {
			all = append(all, semaphore.Acquire{Key: key, Holder: fmt.Sprintf("holder-%09d", i*holders+j), Label: "client-of-16-byt", Permits: 1})
		}
		if _, err := rewind(s).Apply(entryOf(0, all...), testTerm, nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.Stats().Holders; got != semaphores*holders {
		t.Fatalf("got %d holders, want %d", got, semaphores*holders)
	}
	got := (heapInUse() - before) / (semaphores * holders)
	runtime.KeepAlive(s)
	t.Logf("%d bytes per holder", got)
	if got > maxBytesPerHolder {
		t.Errorf("got %d bytes per holder, want at most %d", got, maxBytesPerHolder)
	}
}

func TestLockTakesLittleMemory(t *testing.T) {
	const maxBytesPerLock = 640 // with its holder
	requests := memoryWorkloads()["locks"]
	heap, _ := measure(t, requests)
	got := heap / int64(len(requests)/2)
	t.Logf("%d bytes per lock", got)
	if got > maxBytesPerLock {
		t.Errorf("got %d bytes per lock, want at most %d", got, maxBytesPerLock)
	}
}

// TestStateDoesNotRetainEntries applies large entries that add little to the state.
func TestStateDoesNotRetainEntries(t *testing.T) {
	const entries = 200
	ballast := semaphore.Cancel{Key: strings.Repeat("x", maxText), Holder: "h"}
	s := withHolders(t, 1, time.Hour)
	before := heapInUse()
	for i := range entries {
		applyAll(t, s, 0, ballast,
			semaphore.Acquire{Key: fmt.Sprintf("key-%d", i), Holder: "h", Label: "l", Permits: 1, Create: true, Capacity: 1},
			semaphore.Acquire{Key: fmt.Sprintf("key-%d", i), Holder: "w", Label: "l", Permits: 1, Wait: time.Hour})
	}
	after := heapInUse()
	runtime.KeepAlive(s)
	if got, limit := int64(after)-int64(before), int64(entries*maxText/10); got > limit {
		t.Errorf("got %d bytes kept of %d entries, want at most %d", got, entries, limit)
	}
}

func TestSnapshotCostIsIndependentOfStateSize(t *testing.T) {
	const limit = 64 << 10
	for _, holders := range []int{100, 100_000} {
		s := withHolders(t, holders, time.Hour)
		entry := entryOf(1, semaphore.Renew{Key: "k", Holder: "holder-000000050"})
		got := allocated(func() {
			defer s.Snapshot().Release()
			if _, err := rewind(s).Apply(entry, testTerm, nil); err != nil {
				t.Error(err)
			}
		})
		if got > limit {
			t.Errorf("%d holders: got %d bytes allocated, want at most %d", holders, got, limit)
		}
	}
}

// TestFirstChangeAfterASnapshotCopiesLittle has a limit below the size of one pointer for each item.
func TestFirstChangeAfterASnapshotCopiesLittle(t *testing.T) {
	const limit, name = 64 << 10, "name-00000005000"
	workloads := memoryWorkloads()
	for workload, req := range map[string]semaphore.Acquire{
		"locks":             {Key: name},
		"waiters":           {Key: "k"},
		"holders in groups": {Key: "k", Group: name},
		"waiters in groups": {Key: "k", Group: name},
	} {
		s := New()
		applyAll(t, s, 0, workloads[workload]...)
		req.Holder = name
		req.Permits = 1
		req.Wait = time.Hour
		entry := entryOf(1, semaphore.Release{Key: req.Key, Holder: name}, semaphore.Cancel{Key: req.Key, Holder: name}, req)

		got := allocated(func() {
			defer s.Snapshot().Release()
			mustApply(t, rewind(s), entry, nil)
		})
		if got > limit {
			t.Errorf("%s: got %d bytes allocated, want at most %d", workload, got, limit)
		}
	}
}

func TestWritingASnapshotLeavesNoGarbage(t *testing.T) {
	const limit = 8 * flushSize // for the buffer, which grows by steps
	workloads := memoryWorkloads()
	for _, name := range []string{"holders", "waiters", "locks", "holders in groups"} {
		s := New()
		applyAll(t, s, 0, workloads[name]...)
		got := allocated(func() {
			if _, err := s.Snapshot().WriteTo(io.Discard); err != nil {
				t.Error(err)
			}
		})
		if got > limit {
			t.Errorf("%s: got %d bytes allocated, want at most %d", name, got, limit)
		}
	}
}

// times returns the requests that each returns for 0 to n-1.
func times(n int, each func(i int) []semaphore.Request) (all []semaphore.Request) {
	for i := range n {
		all = append(all, each(i)...)
	}
	return all
}

// memoryWorkloads each let one kind of item dominate the state. Their leases of 1 ms have expired when it is measured.
func memoryWorkloads() map[string][]semaphore.Request {
	const n = 10_000
	type requests = []semaphore.Request
	name := func(i int) string { return fmt.Sprintf("name-%011d", i) }
	holder := func(key string, i int) semaphore.Acquire {
		return semaphore.Acquire{Key: key, Holder: name(i), Permits: 1, Wait: time.Hour, Lease: time.Hour}
	}
	with := func(capacity int64, settings semaphore.Settings, each func(i int) requests) requests {
		return append(requests{semaphore.Create{Key: "k", Capacity: capacity, Settings: settings}}, times(n, each)...)
	}
	acquires := func(change func(i int, q *semaphore.Acquire)) func(i int) requests {
		return func(i int) requests {
			q := holder("k", i)
			change(i, &q)
			return requests{q}
		}
	}
	plain := semaphore.Settings{}
	unchanged := func(int, *semaphore.Acquire) {}
	ownGroup := func(i int, q *semaphore.Acquire) { q.Group = name(i) }

	return map[string]requests{
		"holders":           with(n, plain, acquires(unchanged)),
		"long labels":       with(n, plain, acquires(func(_ int, q *semaphore.Acquire) { q.Label = strings.Repeat("x", 1024) })),
		"waiters":           with(0, plain, acquires(unchanged)),
		"holders in groups": with(n, plain, acquires(ownGroup)),
		"waiters in groups": with(0, plain, acquires(ownGroup)),
		"quarantine": with(n, semaphore.Settings{Quarantine: semaphore.Some(time.Hour)},
			acquires(func(_ int, q *semaphore.Acquire) { q.Lease = time.Millisecond })),
		"holders with costs": with(n, plain, acquires(func(_ int, q *semaphore.Acquire) { q.Cost = 2 })),
		"holders with different capacities": times(n, func(i int) requests {
			return requests{semaphore.Acquire{Key: "k", Holder: name(i), Permits: 1, Create: true, Capacity: int64(n + i)}}
		}),
		"gaps": slices.Concat(with(n, plain, acquires(unchanged)),
			times(n/2, func(i int) requests { return requests{release(name(2 * i))} })),
		"group settings": with(1, plain, func(i int) requests {
			return requests{semaphore.SetGroup{Key: "k", Group: name(i), Limit: semaphore.SomeInt(1)}}
		}),
		"absentees": with(0, plain, func(i int) requests {
			ticket := semaphore.Ticket{Process: 1, Number: uint64(2*i+1)%512 + 1} // applyAll starts again at 1
			return requests{holder("k", i), CancelWait{Key: "k", Holder: name(i), Ticket: ticket, KeepPosition: true}}
		}),
		"locks": times(n, func(i int) requests {
			return requests{semaphore.Create{Key: name(i), Capacity: 1}, holder(name(i), i)}
		}),
		"locks with a waiter": times(n, func(i int) requests {
			return requests{semaphore.Create{Key: name(i), Capacity: 1}, holder(name(i), 0), holder(name(i), 1)}
		}),
		"with different settings": times(n, func(i int) requests {
			return requests{semaphore.Create{Key: name(i), Settings: semaphore.Settings{Lease: semaphore.Some(ms(int64(i + 1)))}}}
		}),
		"schedulers": times(n, func(i int) requests {
			return requests{semaphore.Create{Key: name(i), Capacity: 1}, holder(name(i), i), semaphore.Pause{Key: name(i)}}
		}),
	}
}

// measure applies requests to a new state. It returns the bytes that the state takes on the heap, and its count.
func measure(t *testing.T, requests []semaphore.Request) (heap, counted int64) {
	before := heapInUse()
	s := New()
	applyAll(t, s, 0, requests...)
	for range 5 { // one entry sweeps only stepsPerEntry leases
		applyAll(t, s, 1_000_000, Noop{})
	}
	heap = int64(heapInUse()) - int64(before)
	runtime.KeepAlive(requests)

	outsideState := waitingClientBytes * (s.Stats().Waiters + int64(s.absent.all.Len()))
	return heap, s.Stats().Memory - outsideState
}

func TestCountedMemoryIsCloseToTheHeap(t *testing.T) {
	workloads := memoryWorkloads()
	// The runtime frees interned settings some time later, which would distort the next workload. So they sort last.
	for _, name := range slices.Sorted(maps.Keys(workloads)) {
		heap, counted := measure(t, workloads[name])
		ratio := float64(heap) / float64(counted)
		t.Logf("%s: the heap is %.2f times the count of %d", name, ratio, counted)
		if ratio < 0.4 || ratio > 1.2 {
			t.Errorf("%s: got %d bytes on the heap and %d counted", name, heap, counted)
		}
	}
	runtime.KeepAlive(workloads)
}

// TestDrainedStateReturnsItsMemory fills each kind of index, and removes all but a few items.
func TestDrainedStateReturnsItsMemory(t *testing.T) {
	const items, kept = 10_000, maxLinear
	type requests = []semaphore.Request
	fill := times(items, func(i int) requests {
		name := fmt.Sprint(i)
		return requests{
			semaphore.Create{Key: name},
			semaphore.Acquire{Key: "k", Holder: name, Group: name, Permits: 1, Create: true, Capacity: items},
		}
	})
	drain := times(items-kept, func(i int) requests {
		name := fmt.Sprint(i)
		return requests{semaphore.Delete{Key: name}, release(name)}
	})

	const noise = 64 << 10 // the runtime's own allocations
	heap, counted := measure(t, slices.Concat(fill, drain))
	if heap > 2*counted+noise {
		t.Errorf("got %d bytes on the heap and %d counted", heap, counted)
	}
	runtime.KeepAlive(fill)
	runtime.KeepAlive(drain)
}

// fullNode returns a node whose quota is exactly its size. "held" has the only permit, "waits" is queued, and "absent"
// has hung up.
func fullNode(t *testing.T) *node {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, semaphore.Create{Key: "free", Capacity: 1})
	n.at(0, acquire("held", 1, 0, 0), acquire("waits", 1, 0, time.Hour), acquire("absent", 1, 0, time.Hour))
	n.at(0, CancelWait{Key: "k", Holder: "absent", Ticket: n.last, KeepPosition: true})
	n.limits.MaxMemory = n.s.Stats().Memory
	return n
}

func TestFullStateRejectsWhatGrows(t *testing.T) {
	for _, request := range []semaphore.Request{
		semaphore.Acquire{Key: "free", Holder: "new", Permits: 1},
		semaphore.Acquire{Key: "new", Holder: "new", Permits: 1, Create: true, Capacity: 1},
		acquire("new", 1, 0, time.Hour),
		semaphore.Acquire{Key: "k", Holder: "held", Permits: 1, NewToken: true, Owner: "longer"},
		semaphore.Acquire{Key: "k", Holder: "waits", Permits: 1, Wait: time.Hour, NewToken: true, Owner: "longer"},
		semaphore.Create{Key: "new"},
		semaphore.SetGroup{Key: "k", Group: "new", Limit: semaphore.SomeInt(1)},
		semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{GroupLimit: semaphore.SomeInt(1)}},
	} {
		n := fullNode(t)
		wantCode(t, n.at(0, request), semaphore.CodeOOM)
		if got := n.s.Stats().Memory; got != n.limits.MaxMemory {
			t.Errorf("%+v: got %d bytes after a rejection, want %d", request, got, n.limits.MaxMemory)
		}
	}
}

func TestReleaseMakesRoomForOneHolder(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 9}, acquire("a", 1, 0, 0), acquire("b", 1, 0, 0), acquire("c", 1, 0, 0))
	n.limits.MaxMemory = n.s.Stats().Memory

	for _, holder := range []string{"a", "b", "c"} {
		wantNumber(t, n.at(0, release(holder)), 1)
		n.grant(n.at(0, acquire(holder, 1, 0, 0)))
		wantCode(t, n.at(0, acquire("d", 1, 0, 0)), semaphore.CodeOOM)
	}
}

func TestFullStateServesItsHolders(t *testing.T) {
	n := fullNode(t)
	size := n.limits.MaxMemory
	n.limits.MaxMemory = 1 // the operator has even lowered the quota
	retry := func(holder string, fresh bool) []semaphore.Reply {
		return n.at(0, semaphore.Acquire{Key: "k", Holder: holder, Permits: 1, Wait: time.Hour, NewToken: fresh, Label: "longer"})
	}

	n.grant(retry("held", false))
	n.grant(retry("held", true))
	wantQueued(t, retry("waits", false))
	wantQueued(t, retry("absent", false))
	if got := n.s.Stats().Memory; got != size {
		t.Errorf("got %d bytes after retries with longer labels, want %d", got, size)
	}

	wantNumber(t, n.at(0, semaphore.Renew{Key: "k", Holder: "held", Lease: time.Second}), 1000)
	n.one(n.at(0, semaphore.Resize{Key: "free", Capacity: semaphore.SomeInt(2)}))
	wantNumber(t, n.at(0, release("held")), 1)
	if got := n.granted(); !slices.Equal(got, []string{"waits"}) {
		t.Errorf("got %v granted, want the waiter", got)
	}

	n.at(0, semaphore.Delete{Key: "k", Force: true}, semaphore.Delete{Key: "free"})
	if got := n.s.Stats().Memory; got != 0 {
		t.Errorf("got %d bytes in an empty state", got)
	}
}
