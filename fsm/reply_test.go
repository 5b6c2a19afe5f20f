package fsm

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

// wantRoundTrip checks that replies and events survive encoding and decoding.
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
				rt.Fatalf("got %s after decoding, want %s", show(got[0]), show(want))
			}
			got = got[1:]
		}
	}
	for _, e := range out.Events {
		got, err := DecodeEvents(AppendEvent(nil, e), e.Ticket.Process)
		if err != nil || !sameEvents(got, []Event{e}) {
			rt.Fatalf("got events %+v and %v after decoding, want %+v", got, err, e)
		}
	}
}

func FuzzReplies(f *testing.F) {
	out := mustApply(f, rewind(sampleState(f)), entryOf(1_600_000, everyRequest()...), wantAll)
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
		DecodeEvents(data, 1) // must not panic
	})
}

func TestDecodeRepliesStopsAtTheFirstError(t *testing.T) {
	const count = 100_000
	data := make([]byte, count)
	limit := count*uint64(reflect.TypeFor[semaphore.Reply]().Size()) + 10*count

	var err error
	if n := allocated(func() { _, err = DecodeReplies(data, count) }); err == nil || n > limit {
		t.Errorf("got %v and %d bytes allocated, want an error and at most %d", err, n, limit)
	}
}
