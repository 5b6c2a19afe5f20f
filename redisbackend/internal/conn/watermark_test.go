package conn

import (
	"sync/atomic"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestEachLossIsReportedOnce(t *testing.T) {
	t.Parallel()
	s := redisd.Run(t)
	var losses atomic.Int64
	c := open(t, s.URL(), withWatermark(func() { losses.Add(1) }))
	w, err := c.Watermark("k")
	must(t, err)

	for i, kept := range []int64{7, 0} {
		known := int64(100 * (i + 1))
		do(t, s, "SET", w.Key, known)
		w.Raise(known)
		do(t, s, "SET", w.Key, kept)

		testutil.Until(t, "two health checks have passed", func() bool { return w.Known() > known+2 })
		if got := losses.Load(); got != int64(i+1) {
			t.Errorf("got %d losses, want %d", got, i+1)
		}
	}
}

// Otherwise a client would get a grant that the restore has not put back.
func TestReplyThatALossHasOvertakenHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := redisd.Run(t)
	noticed := make(chan bool, 1)
	c := open(t, s.URL(), withWatermark(func() { noticed <- true }))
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

func TestAwaitRepliesWaitsOnlyForEarlierCalls(t *testing.T) {
	t.Parallel()
	s, c := openServer(t)
	call := newCall("list", "BLPOP", "list", 0)
	c.Submit(call)
	testutil.Until(t, "the call has reached Redis", func() bool { return s.Field("blocked_clients") == "1" })

	answered := make(chan int)
	go func() {
		c.AwaitReplies()
		answered <- len(call.done)
	}()
	must(t, run(c, incr("n")))
	do(t, s, "RPUSH", "list", "x")
	if got := <-answered; got != 1 {
		t.Error("it has returned before the reply")
	}
}
