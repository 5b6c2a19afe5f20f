package conn

import "testing"

func TestCounterReportsEachLossOnce(t *testing.T) {
	w := &writeCounter{known: counterState{value: 10}}
	send := func(by int64) increment { return increment{before: w.known, by: by} }
	want := func(lost bool, what string, inc increment, value int64) {
		t.Helper()
		if got := w.record(inc, value); got != lost {
			t.Errorf("%s: got lost = %v, want %v", what, got, lost)
		}
	}

	first := send(1)
	second := send(1)
	want(false, "a reply that has overtaken another", second, 12)
	want(false, "the overtaken reply", first, 11)
	want(false, "a health check", send(0), 12)

	first = send(1)
	second = send(1)
	late := send(1)
	want(true, "the first reply of a master that lacks two writes", first, 11)
	want(false, "a concurrent reply of that master", second, 12)
	want(false, "a late reply of the old master", late, 13)
	want(false, "the next health check", send(0), 12)

	want(true, "a second loss", send(0), 11)
}
