package fsm

import (
	"testing"

	"github.com/semserver/semserver/semaphore"
)

// FuzzBatch verifies that a batch that passed CheckBatch can be applied.
func FuzzBatch(f *testing.F) {
	f.Add(batchOf(1, 1, semaphore.DefaultLimits(), everyRequest()...))
	f.Add(batchOf(1, 2, semaphore.DefaultLimits(), Noop{}))
	f.Fuzz(func(t *testing.T, data []byte) {
		h, err := CheckBatch(data)
		if err != nil {
			return
		}
		s := New()
		b := NewEntry(NewestVersion, testTerm)
		b.Connect("n", h.Process, 0)
		b.Add(data)
		result, err := s.Apply(b.Seal(1_000_000, 0), testTerm, wantAll)
		if err != nil {
			t.Fatalf("got %v for a batch that was checked", err)
		}
		if h.First != 1 {
			if len(result.Batches) != 0 {
				t.Errorf("got %+v for a batch that is not the next one", result)
			}
			return
		}
		if got := result.Batches[0]; got.Process != h.Process || got.First != h.First || len(got.Replies) != h.Requests {
			t.Errorf("got %+v, want %+v", got, h)
		}
	})
}

func TestCheckBatchStopsAtTheFirstError(t *testing.T) {
	const size = 100_000
	data := AppendBatch(nil, BatchHeader{Process: 1, First: 1, Requests: size}, semaphore.DefaultLimits(), size)
	data = append(data, make([]byte, size)...)

	var err error
	if n := allocated(func() { _, err = CheckBatch(data) }); err == nil || n > 10*size {
		t.Errorf("got %v and %d bytes allocated for a batch of %d, want an error and little more than a copy", err, n, size)
	}
}
