package conn

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestEachLossIsReportedOnceWithWhatRedisHasKept(t *testing.T) {
	t.Parallel()
	s := redisd.Run(t)
	losses := make(chan Loss, 10)
	c := open(t, s.URL(), withWatermark(func(loss Loss) { losses <- loss }))
	w, err := c.Watermark("k")
	must(t, err)

	for i, kept := range []int64{7, 0} {
		known := int64(100 * (i + 1))
		do(t, s, "SET", w.Key, known)
		w.Raise(known)
		do(t, s, "SET", w.Key, kept)

		if loss := <-losses; loss.Kept != kept || loss.Noticed <= known {
			t.Errorf("got %+v, want the kept stamp %d, and a notice after %d", loss, kept, known)
		}
		testutil.Until(t, "two health checks have passed", func() bool { return w.Known() > known+2 })
		if got := c.LostWrites(); got != int64(i+1) {
			t.Errorf("got %d losses, want %d", got, i+1)
		}
	}
}

// Otherwise a client would get a grant that the restore has not put back.
func TestReplyThatALossHasOvertakenHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := redisd.Run(t)
	noticed := make(chan Loss, 1)
	c := open(t, s.URL(), withWatermark(func(loss Loss) { noticed <- loss }))
	call := newCall("list", "BLPOP", "list", 0)
	sent := make(chan struct{})
	call.onArgs = func(int64) { close(sent) }
	c.Submit(call)
	<-sent

	do(t, s, "FLUSHDB")
	<-noticed
	do(t, s, "RPUSH", "list", "x")
	wantOutcome(t, <-call.done, "unknown", "overtaken")
}
