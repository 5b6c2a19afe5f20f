package redisold

import (
	"context"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestWhileRedisIsAwayItIsAskedSeldomAndAtOnceWhenItIsBack(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		b.books.set(always(refused))
		time.Sleep(time.Minute)
		if got, most := b.books.number(), int(time.Minute/pollEvery)+5; got > most {
			t.Errorf("calls in a minute: got %d, want at most %d", got, most)
		}
		released := make(chan semaphore.Reply, 1)
		go func() { released <- b.do(semaphore.Release{Key: testKey, Holder: "a"}) }()
		b.books.set(nil)
		b.core.wakeAll()
		b.granted(b.reply(w))
		<-released
	})
}

func TestWaitsThatEndWhileRedisIsAwayAreCountedWhenItIsBack(t *testing.T) {
	for _, f := range []fault{refused, tooLate} {
		inBubble(t, 1, func(b *bubble) {
			b.grant("a")
			w := b.wait(b.ask("b", time.Second))
			b.books.set(always(f))
			b.none(<-w.Done)
			time.Sleep(time.Minute)
			b.books.set(nil)
			time.Sleep(pollEvery)
			b.books.elsewhere(func(m *fakeSem) {
				if m.timeouts != 1 {
					t.Errorf("fault %d: waits that timed out, as Redis counts: got %d, want 1", f, m.timeouts)
				}
			})
		})
	}
}

func TestAPermitThatIsCaughtForNobodyDoesNotHurryARedisThatRefuses(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(always(forbidden))
		b.core.caught(testKey, true)
		time.Sleep(time.Minute)
		if got, most := b.books.number(), int(time.Minute/pollEvery); got > most {
			t.Errorf("calls in a minute: got %d, want at most %d", got, most)
		}
	})
}

func TestAServerStopsAtOnceWhileRedisIsAway(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		b.books.set(always(refused))
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		b.core.close(ctx)
		if took := time.Since(began); took > time.Second {
			t.Errorf("stopped after %v, want at once", took)
		}
		b.none(b.reply(w))
	})
}

func TestWhoLeavesWhileRedisIsAwayLeavesTheOthersInTheirOrder(t *testing.T) {
	for leaves := range 4 {
		inBubble(t, 1, func(b *bubble) {
			b.books.set(always(refused))
			var waits []*semaphore.Waiting
			for n := range 4 {
				waits = append(waits, b.wait(b.ask(name(n), time.Hour)))
			}
			waits[leaves].Cancel()
			b.none(b.reply(waits[leaves]))
			b.books.set(nil)
			for n, w := range waits {
				if n != leaves {
					b.granted(<-w.Done)
					b.release(name(n))
				}
			}
			b.held(0)
		})
	}
}

func TestWhatIsGivenBackForWhoLeavesIsGivenUpAsWell(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		b.books.set(then(lostCall, forbidden)) // that call might have served b
		time.Sleep(time.Second)
		w.Cancel()
		time.Sleep(b.core.office.hold + lookEvery)
		b.refused(b.reply(w), semaphore.CodeUncertain)
		time.Sleep(2 * undoFor)
		before := b.books.number()
		time.Sleep(time.Minute)
		if got := b.books.number() - before; got != 0 {
			t.Errorf("calls after it was given up: got %d, want none", got)
		}
	})
}
