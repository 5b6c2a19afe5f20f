package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestDamagedEntryIsAnErrorAndChangesNothing(t *testing.T) {
	entry := entryOf(5, everyRequest()...)
	for i := range entry {
		s := New()
		damaged := bytes.Clone(entry)
		damaged[i] ^= 0x40
		if _, err := rewind(s).Apply(damaged, testTerm, wantAll); err == nil {
			t.Errorf("byte %d changed, and the entry was accepted", i)
		}
		if s.Now() != 0 || s.Stats().Semaphores != 0 {
			t.Errorf("byte %d changed, and the state as well", i)
		}
	}
}

// resealed repairs the version and checksum of an entry, so that the fuzzer reaches its body.
func resealed(data []byte) []byte {
	if len(data) <= checksumSize {
		return data
	}
	data = bytes.Clone(data[:len(data)-checksumSize])
	data[0] = NewestVersion
	return appendChecksum(data)
}

// FuzzApply checks that any entry gives an error or a valid state, with memory proportional to its size.
func FuzzApply(f *testing.F) {
	f.Add(EncodeTermStart(TermStart{Version: NewestVersion, Term: testTerm, Process: 1}))
	f.Add(entryOf(5, everyRequest()...))
	b := NewEntry(NewestVersion, testTerm)
	b.Disconnect(1, time.Second)
	b.Add(batchOf(1, 1, semaphore.DefaultLimits()))
	b.Add(batchOf(2, 1<<63, semaphore.Limits{}))
	f.Add(b.Seal(1<<62, 1<<60))
	f.Add([]byte{NewestVersion})
	f.Fuzz(func(t *testing.T, data []byte) {
		s := New()
		applyAll(t, s, 1, sampleRequests()...)
		data = resealed(data)
		var err error
		if n := allocated(func() { _, err = rewind(s).Apply(data, testTerm, wantAll) }); n > 1<<16+uint64(len(data))*1024 {
			t.Errorf("got %d bytes allocated for an entry of %d", n, len(data))
		}
		if err != nil {
			return
		}
		if err := s.check(); err != nil {
			t.Error(err)
		}
		if _, err := ReadSnapshot(bytes.NewReader(snapshotOf(t, s))); err != nil {
			t.Error(err)
		}
	})
}

// sampleRequests create two semaphores with grants and a waiter.
func sampleRequests() []semaphore.Request {
	return []semaphore.Request{
		semaphore.Create{Key: "k", Capacity: 5, Settings: semaphore.Settings{Quarantine: semaphore.Some(time.Second)}},
		acquire("h", 3, time.Second, 0),
		acquire("i", 1, semaphore.Persist, 0),
		acquire("j", 3, 0, time.Second),
		semaphore.Acquire{Key: "m", Holder: "h", Permits: 1, Create: true, Capacity: 1},
	}
}
