package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// BenchmarkAcquireAndRelease measures one request of a batch of 512 (half of them acquires, half
// releases in another order) on a semaphore with 100,000 holders.
func BenchmarkAcquireAndRelease(b *testing.B) {
	const batch = 256
	s := withHolders(b, 100_000, time.Hour)
	entries := make([][]byte, 64)
	for i := range entries {
		var all []semaphore.Request
		for j := range batch {
			n := (i*batch + j) * 7919 % 100_000
			all = append(all, semaphore.Release{Key: "k", Holder: fmt.Sprintf("holder-%09d", n)})
		}
		for j := range batch {
			n := (i*batch + j) * 7919 % 100_000
			all = append(all, semaphore.Acquire{Key: "k", Holder: fmt.Sprintf("holder-%09d", n), Label: "client-of-16-byt", Permits: 1})
		}
		entries[i] = entryOf(1, all...)
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; b.Loop(); i++ {
		if _, err := rewind(s).Apply(entries[i%len(entries)], testTerm, wantAll); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/(2*batch), "ns/request")
}

// BenchmarkManyHolders measures acquires, in entries of 400, while a semaphore grows to 300,000 holders.
func BenchmarkManyHolders(b *testing.B) {
	const batch, holders = 400, 300_000
	random := rand.New(rand.NewPCG(1, 2))
	var entries [][]byte
	for i := range holders / batch {
		all := make([]semaphore.Request, batch)
		for j := range all {
			all[j] = semaphore.Acquire{
				Key: "bench", Holder: fmt.Sprintf("%012d", random.Int64N(1e12)), Label: "127.0.0.1:54321",
				Permits: 1, Lease: time.Minute,
			}
		}
		entries = append(entries, entryOf(Time(i*1000), all...))
	}
	b.ReportAllocs()
	for b.Loop() {
		s := New()
		applyAll(b, s, 0, semaphore.Create{Key: "bench", Capacity: semaphore.MaxCapacity})
		for _, entry := range entries {
			if _, err := rewind(s).Apply(entry, testTerm, wantAll); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/holders, "ns/request")
}

// BenchmarkExpiry measures the sweep of 100,000 leases that expire together: the total, and the slowest
// entry.
func BenchmarkExpiry(b *testing.B) {
	const leases = 100_000
	for _, semaphores := range []int{1, leases} {
		b.Run(fmt.Sprintf("semaphores=%d", semaphores), func(b *testing.B) {
			slowest := time.Duration(0)
			for b.Loop() {
				b.StopTimer()
				s := New()
				var all []semaphore.Request
				for i := range leases {
					all = append(all, semaphore.Acquire{
						Key: fmt.Sprintf("key-%d", i%semaphores), Holder: fmt.Sprintf("holder-%09d", i), Permits: 1,
						Lease: time.Second, Create: true, Capacity: leases,
					})
				}
				applyAll(b, s, 0, all...)
				b.StartTimer()
				for s.Stats().Holders > 0 {
					began := time.Now()
					applyAll(b, s, 2_000_000, semaphore.Release{})
					slowest = max(slowest, time.Since(began))
				}
			}
			b.ReportMetric(float64(slowest.Microseconds()), "slowest-µs/entry")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/leases, "ns/lease")
		})
	}
}

// BenchmarkSnapshot measures a snapshot of a million grants plus the first change after it.
func BenchmarkSnapshot(b *testing.B) {
	s := withHolders(b, 1_000_000, time.Hour)
	entry := entryOf(1, semaphore.Renew{Key: "k", Holder: "holder-000500000"})
	for b.Loop() {
		s.Snapshot().Release()
		if _, err := rewind(s).Apply(entry, testTerm, nil); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkSnapshotWrite measures writing and reading a million grants.
func BenchmarkSnapshotWrite(b *testing.B) {
	s := withHolders(b, 1_000_000, time.Hour)
	data := snapshotOf(b, s)
	b.Run("write", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			sn := s.Snapshot()
			if _, err := sn.WriteTo(io.Discard); err != nil {
				b.Fatal(err)
			}
			sn.Release()
		}
	})
	b.Run("read", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			if _, err := ReadSnapshot(bytes.NewReader(data)); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkHandOver measures releases that pass the permit to a waiter, on 1,000 semaphores of capacity 1.
func BenchmarkHandOver(b *testing.B) {
	const semaphores, batch = 1000, 256
	s := New()
	var setup []semaphore.Request
	for i := range semaphores {
		key := fmt.Sprintf("key-%d", i)
		setup = append(setup, semaphore.Create{Key: key, Capacity: 1},
			semaphore.Acquire{Key: key, Holder: "holder-0", Permits: 1, Lease: time.Hour})
	}
	applyAll(b, s, 0, setup...)
	var entries [][]byte
	for round := range 2 {
		for from := 0; from+batch <= semaphores; from += batch {
			var all []semaphore.Request
			for i := from; i < from+batch; i++ {
				key := fmt.Sprintf("key-%d", i)
				all = append(all,
					semaphore.Acquire{Key: key, Holder: fmt.Sprintf("holder-%d", 1-round), Permits: 1, Lease: time.Hour, Wait: time.Minute},
					semaphore.Release{Key: key, Holder: fmt.Sprintf("holder-%d", round)})
			}
			entries = append(entries, entryOf(1, all...))
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; b.Loop(); i++ {
		if _, err := rewind(s).Apply(entries[i%len(entries)], testTerm, wantAll); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/(2*batch), "ns/request")
}

// BenchmarkExpiryPause measures one request to a semaphore in which 100,000 leases have just expired.
func BenchmarkExpiryPause(b *testing.B) {
	const leases = 100_000
	for _, waiters := range []int{0, leases} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) {
			var waits []semaphore.Request
			for i := range waiters {
				waits = append(waits, semaphore.Acquire{Key: "0", Holder: fmt.Sprint("w", i), Permits: 1, Wait: time.Hour})
			}
			for b.Loop() {
				b.StopTimer()
				n := withLeases(b, leases, 1)
				n.limits.MaxWaiters = waiters
				n.at(0, waits...)
				b.StartTimer()
				mustApply(b, rewind(n.s), entryOf(2_000_000, semaphore.Inspect{Key: "0"}), wantAll)
			}
		})
	}
}

// BenchmarkDecodeAcquire compares the hand-written encoding of an Acquire with the generated one, which Resume uses.
func BenchmarkDecodeAcquire(b *testing.B) {
	a := semaphore.Acquire{Key: "database", Holder: "holder-000000001", Label: "client-of-16-byt", Permits: 1, Lease: time.Minute}
	b.Run("by hand", func(b *testing.B) {
		data := string(appendAcquire(nil, &a))
		for b.Loop() {
			r := reader{rest: data}
			r.acquire()
		}
		b.ReportMetric(float64(len(data)), "bytes")
	})
	b.Run("generated", func(b *testing.B) {
		data := slices.Grow(wrapRequest(Resume{Acquire: a}).pack(nil), 1024)
		for b.Loop() {
			if err := unmarshal(data, new(requestMessage)); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(len(data)), "bytes")
	})
}
