package redisold

import (
	"testing"
	"time"

	"github.com/semserver/semserver/tests/redisd"
)

// calls are how many there are until nothing is left to do, from now on.
func (b *bubble) calls(do func()) int {
	b.Helper()
	b.books.set(nil)
	do()
	time.Sleep(soon)
	return b.books.number()
}

// A release that comes meanwhile would have to wait for any call beyond these.
func TestWhoOnlyLooksCausesNoCallForTheLine(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		b.wait(b.ask("b", time.Hour))
		if got := b.calls(func() { b.held(1) }); got != 1 {
			t.Errorf("calls for a look while somebody waits: got %d, want 1", got)
		}
	})
}

func TestALeaseThatEndsServesTheLineWhileSomebodyLooks(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		short := b.ask("a", 0)
		short.Lease = 300 * time.Millisecond
		began := time.Now()
		b.granted(b.do(short))
		w := b.wait(b.ask("b", time.Hour))
		for time.Since(began) < short.Lease-soon {
			b.held(1)
			time.Sleep(soon / 2)
		}
		b.granted(<-w.Done)
		if got := time.Since(began); got > short.Lease+soon {
			t.Errorf("granted after %v, want right after the lease of %v", got, short.Lease)
		}
	})
}

func TestALookThatFindsAnEndedLeaseServesTheLine(t *testing.T) {
	inBubble(t, 2, func(b *bubble) {
		b.grant("a")
		large := b.ask("b", time.Hour)
		large.Permits = 2
		w := b.wait(large)
		b.books.mu.Lock()
		clear(b.books.sems[testKey].grants) // nobody says so
		b.books.mu.Unlock()
		b.held(0)
		b.granted(b.reply(w))
	})
}

func TestAHandOverToTheLastInLineIsOneCall(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		if got := b.calls(func() { b.release("a") }); got != 1 {
			t.Errorf("calls for a release and the grant of who waited: got %d, want 1", got)
		}
		b.granted(b.reply(w))
	})
}

func TestTheCallThatServesTheLastInLineEndsItsPlaceInTheSharedLine(t *testing.T) {
	r := redisd.Run(t)
	e := openEngine(t, r)
	w := holdAndWait(t, e)
	if got := ask(t, r, "HGET", "sem:k:meta", "line"); got == nil || got == "" {
		t.Fatalf("the shared line while somebody waits: got %v, want an entry", got)
	}
	release(t, e, "a")
	if got := <-w.Done; got.Value == nil {
		t.Fatalf("who waited: got %v, want a grant", got.Err)
	}
	if got := ask(t, r, "HGET", "sem:k:meta", "line"); got != nil && got != "" {
		t.Errorf("the shared line when nobody waits: got %v, want no entry", got)
	}
}
