package fsm

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// wantRoundTrip fails unless another node is told the same.
func wantRoundTrip(rt *rapid.T, out Result) {
	var data []byte
	count := 0
	for _, s := range out.Batches {
		for _, r := range s.Replies {
			data = AppendReply(data, r)
			count++
		}
	}
	got, err := DecodeReplies(data, count)
	if err != nil {
		rt.Fatalf("decode replies: %v", err)
	}
	for _, s := range out.Batches {
		for _, want := range s.Replies {
			if !sameReply(got[0], want) {
				rt.Fatalf("got %s elsewhere, want %s", show(got[0]), show(want))
			}
			got = got[1:]
		}
	}
	for _, e := range out.Events {
		got, err := DecodeEvents(AppendEvent(nil, e), e.Ticket.Process)
		if err != nil || !sameEvents(got, []Event{e}) {
			rt.Fatalf("got events %+v and %v elsewhere, want %+v", got, err, e)
		}
	}
}

func FuzzReplies(f *testing.F) {
	s := sampleState(f)
	b := newEntry(testTerm)
	b.beginBatch(1, 1, semaphore.DefaultLimits())
	for _, q := range everyRequest() {
		b.addRequests(AppendRequest(nil, q), 1)
	}
	out, err := s.Apply(b.Seal(1_600_000, 0), testTerm, wantAll)
	if err != nil {
		f.Fatal(err)
	}
	for _, r := range out.Batches[0].Replies {
		f.Add(AppendReply(nil, r))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var replies []semaphore.Reply
		var err error
		if n := allocated(func() { replies, err = DecodeReplies(data, 1) }); n > 1<<16+uint64(len(data))*256 {
			t.Errorf("got %d bytes allocated for a reply of %d", n, len(data))
		}
		if err == nil {
			AppendReply(nil, replies[0])
		}
		if _, err := DecodeEvents(data, 1); err != nil {
			return
		}
	})
}

func FuzzBatch(f *testing.F) {
	b := newEntry(testTerm)
	b.beginBatch(1, 1, semaphore.DefaultLimits())
	for _, q := range everyRequest() {
		b.addRequests(AppendRequest(nil, q), 1)
	}
	f.Add(b.data[batchHeader:])
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := CheckBatch(data)
		if err != nil {
			return
		}
		s := New()
		b := newEntry(testTerm)
		b.Add(data)
		out, err := s.Apply(b.Seal(1_000_000, 0), testTerm, wantAll)
		if err != nil {
			t.Fatalf("got %v for a section that was found sound", err)
		}
		if got := out.Batches[0]; got.Process != p.Process || got.First != p.First || len(got.Replies) != p.Requests {
			t.Errorf("got section %d from %d with %d replies, want %+v", got.Process, got.First, len(got.Replies), p)
		}
	})
}
