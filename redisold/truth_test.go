package redisold

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// then has one thing happen to the next call, and another to all that follow.
func then(next, later fault) func(int) fault {
	return func(calls int) fault {
		if calls == 1 {
			return next
		}
		return later
	}
}

func TestARefusalSaysNothingOfWhatALostCallHasDone(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(func(calls int) fault {
			if calls == 1 {
				return lostReply
			}
			return []fault{forbidden, none}[min(calls, 3)-2]
		})
		b.grant("a")
		b.release("a")

		b.books.set(then(lostReply, forbidden))
		b.refused(b.do(b.ask("a", 0)), semaphore.CodeUncertain)
		b.books.set(nil)
		time.Sleep(time.Second)
		b.held(0)
	})
}

func TestWhatIsDoneInPartIsNotCalledUndone(t *testing.T) {
	for _, r := range []semaphore.Request{
		semaphore.Resize{Key: testKey, Capacity: 2}, // the line is still to be served
		semaphore.Reconcile{Key: testKey},           // there is more to be put back
	} {
		for _, f := range []fault{refused, forbidden, lostCall} {
			inBubble(t, 1, func(b *bubble) {
				b.grant("a")
				b.wait(b.ask("b", time.Hour))
				b.books.set(then(none, f))
				b.refused(b.do(r), semaphore.CodeUncertain)
			})
		}
	}
}

func TestWhoIsToldThatTheServerStopsGetsNothing(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(nil)
		told := make(chan semaphore.Reply, 1)
		l := b.core.loop(testKey)
		l.post(func() { // a request comes between the last look at the desks and the end
			over := &b.core.over[slices.Index(b.core.loops[:], l)]
			l.drain(context.Background(), over)
			go func() { told <- b.do(b.ask("late", 0)) }()
			for l.posted() == 0 {
				time.Sleep(time.Microsecond)
			}
		})
		b.refused(<-told, semaphore.CodeShutdown)
		time.Sleep(soon)
		if got := b.books.number(); got != 0 {
			t.Errorf("calls for who was told SHUTDOWN: got %d, want none", got)
		}
	})
}

// TestWhoWantsTooManyIsToldSoWhenItIsKnownThatHeGotNothing has another server resize while that is open.
func TestWhoWantsTooManyIsToldSoWhenItIsKnownThatHeGotNothing(t *testing.T) {
	inBubble(t, 3, func(b *bubble) {
		all := b.ask("a", 0)
		all.Permits = 3
		b.granted(b.do(all))
		b.wait(b.ask("first", time.Hour))
		all.Holder, all.Wait = "many", time.Hour
		many := b.wait(all)
		b.books.set(once(lostReply))
		go b.do(semaphore.Release{Key: testKey, Holder: "nobody"})
		time.Sleep(restFor / 2)
		go b.do(b.ask("first", time.Hour)) // by which the next call offers nobody
		b.books.elsewhere(func(m *fakeSem) { m.capacity = 2 })
		time.Sleep(restFor)
		b.refused(b.reply(many), semaphore.CodeTooMany)
	})
}

// TestWhoIsAnsweredBeforeHisWaitIsOverLeavesNothingBehind has calls take so long that requests with a WAIT are
// parted from whoever asked before they are decided.
func TestWhoIsAnsweredBeforeHisWaitIsOverLeavesNothingBehind(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.latency = 2 * partAfter
		b.granted(<-b.wait(b.ask("a", time.Hour)).Done)
		b.books.set(always(forbidden))
		b.refused(<-b.wait(b.ask("b", time.Hour)).Done, semaphore.CodeBackend)
		b.nothingLeft()
	})
}

// His WAIT is over before the call is made again whose reply was lost.
func TestWhoHoldsAlreadyIsToldSoAlsoAfterHisWait(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.latency = 2 * partAfter
		held := b.grant("a")
		b.books.set(once(lostReply))

		again := b.granted(<-b.wait(b.ask("a", partAfter+time.Millisecond)).Done)

		if again.Token != held.Token || !again.Replayed {
			t.Errorf("got %+v, want %+v again", again, held)
		}
		b.books.latency = time.Millisecond
		b.held(1)
		b.release("a")
		b.nothingLeft()
	})
}

// A queue that is longer than the WAIT says nothing about what is free.
func TestWhoseTurnComesAfterHisWaitGetsWhatIsFree(t *testing.T) {
	inBubble(t, 2, func(b *bubble) {
		b.books.latency = 2 * partAfter
		go b.grant("first")
		time.Sleep(time.Millisecond)
		b.granted(<-b.wait(b.ask("second", partAfter+time.Millisecond)).Done)
	})
}

func TestRequestsForManySemaphoresAreHeldForNoLongerThanOne(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(always(refused))
		var run []semaphore.Request
		for i := range 100 {
			run = append(run, semaphore.Release{Key: name(i), Holder: "a"})
		}
		began := time.Now()
		for _, r := range b.core.all(run, nil) {
			b.refused(r, semaphore.CodeDown)
		}
		if took, most := time.Since(began), b.core.office.hold+2*lookEvery; took > most {
			t.Errorf("answered after %v, want %v at most", took, most)
		}
	})
}

func TestWhatOnlyReadsIsNeverUncertain(t *testing.T) {
	for _, r := range []semaphore.Request{
		semaphore.Check{Key: testKey, Holder: "a", Token: 1}, semaphore.Inspect{Key: testKey}, semaphore.Waiters{Key: testKey, Count: 1},
	} {
		inBubble(t, 1, func(b *bubble) {
			b.books.set(always(lostCall))
			b.refused(b.do(r), semaphore.CodeDown)
		})
	}
}

func TestWithTooFewReplicasNothingIsCalledCertainThatIsNot(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g := b.grant("a")
		b.books.set(always(unbacked))
		for _, c := range []struct {
			request semaphore.Request
			want    semaphore.Code
		}{
			{b.ask("a", 0), semaphore.CodeUncertain}, // held, as far as Redis knows
			{b.ask("a", time.Hour), semaphore.CodeUncertain},
			{semaphore.Resize{Key: testKey, Capacity: 2}, semaphore.CodeUncertain},
			{b.ask("b", 0), semaphore.CodeDown}, // and given back
			{semaphore.Resize{Key: "none", Capacity: 2}, semaphore.CodeNoSem},
		} {
			b.refused(b.do(c.request), c.want)
		}
		if r := b.do(semaphore.Check{Key: testKey, Holder: "a", Token: g.Token}); r.Value != semaphore.Number(1) {
			t.Errorf("check: got %v, %v, want 1", r.Value, r.Err)
		}
	})
}
