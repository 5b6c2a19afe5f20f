package fsm

import (
	"fmt"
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
