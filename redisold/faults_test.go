package redisold

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestAGrantWhoseReplyWasLostIsFoundAgain(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		for _, f := range []fault{lostReply, lostCall, lateCall} {
			b.books.set(once(f))
			g := b.grant("a")
			if g.Replayed {
				t.Errorf("fault %d: got a replayed grant, want the request's own", f)
			}
			b.held(1)
			b.books.set(once(f))
			b.release("a") // answered 1, although it may have taken effect the first time
			b.held(0)
		}
	})
}

func TestAHandOverWhoseReplyWasLostReachesTheWaiter(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		for _, f := range []fault{lostReply, lostCall, lateCall} {
			b.grant("a")
			first, second := b.wait(b.ask("b", time.Hour)), b.wait(b.ask("c", time.Hour))
			b.books.set(once(f))
			b.release("a")
			b.granted(b.reply(first))
			b.unanswered(second)
			b.held(1)
			b.release("b")
			b.granted(b.reply(second))
			b.release("c")
		}
	})
}

// crowd has that many hold a permit and stand in line. It returns the requests by which the holders give back.
func (b *bubble) crowd(holders, waiters int) (releases []semaphore.Request, waits []*semaphore.Waiting) {
	b.Helper()
	for n := range holders {
		b.grant(name(n))
		releases = append(releases, semaphore.Release{Key: testKey, Holder: name(n)})
	}
	for n := range waiters {
		waits = append(waits, b.wait(b.ask(name(holders+n), time.Hour)))
	}
	return releases, waits
}

// TestAllToWhomALostCallHandedOverHearOfIt has nobody ask any more for what freed the permits, so that the next
// calls offer fewer waiters than that one.
func TestAllToWhomALostCallHandedOverHearOfIt(t *testing.T) {
	const many = 40
	inBubble(t, many, func(b *bubble) {
		releases, waits := b.crowd(many, many)
		b.books.set(then(lostReply, refused))
		b.core.do(testKey, releases, make([]semaphore.Reply, many))
		b.books.set(nil)
		time.Sleep(pollEvery)
		for _, w := range waits {
			b.granted(b.reply(w))
		}
	})
}

func TestWhoLeavesWhileTheOutcomeIsUnknownLeavesNothingBehind(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		for _, f := range []fault{lostReply, lostCall, lateCall} {
			b.grant("a")
			w := b.wait(b.ask("b", time.Hour))
			b.books.set(once(f))
			released := make(chan semaphore.Reply, 1)
			go func() { released <- b.do(semaphore.Release{Key: testKey, Holder: "a"}) }()
			time.Sleep(restFor / 2)
			w.Cancel()
			b.unanswered(w)
			b.none(<-w.Done)
			<-released
			b.held(0)
		}
	})
}

// TestReleasesOfALostCallAreNotForgottenForWhoLeaves has as many leave, and give back first, as share a call.
func TestReleasesOfALostCallAreNotForgottenForWhoLeaves(t *testing.T) {
	inBubble(t, maxOps, func(b *bubble) {
		releases, waits := b.crowd(maxOps, maxCandidates)
		b.books.set(once(lostReply))
		replies := make([]semaphore.Reply, len(releases))
		told := make(chan struct{})
		go func() {
			defer close(told)
			b.core.do(testKey, releases, replies)
		}()
		time.Sleep(restFor / 2)
		for _, w := range waits {
			w.Cancel()
		}
		<-told
		for n, r := range replies {
			if r.Value != semaphore.Number(1) {
				t.Fatalf("release of %s: got %v, %v, want 1", name(n), r.Value, r.Err)
			}
		}
		for _, w := range waits {
			b.none(<-w.Done)
		}
		b.held(0)
	})
}

func TestWhoWaitsStaysInLineWhileRedisIsAway(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		long, brief := b.wait(b.ask("b", time.Hour)), b.wait(b.ask("c", 20*time.Second))
		b.books.set(always(refused))
		began := time.Now()
		b.none(<-brief.Done)
		if got := time.Since(began); got < 19*time.Second || got > 21*time.Second {
			t.Errorf("null after %v, want after 20s", got)
		}
		b.unanswered(long)
		b.books.set(nil)
		b.release("a")
		b.granted(b.reply(long))
	})
}

func TestNobodyIsHeldForLongWhileRedisIsAway(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(always(refused))
		began := time.Now()
		b.refused(b.do(b.ask("a", 0)), semaphore.CodeDown)
		if got := time.Since(began); got < 5*time.Second || got > 6*time.Second {
			t.Errorf("told after %v, want after the hold of 5s", got)
		}
		began = time.Now()
		w := b.wait(b.ask("b", 20*time.Second))
		if got := time.Since(began); got > time.Second {
			t.Errorf("in line after %v, want at once", got)
		}
		b.refused(<-w.Done, semaphore.CodeDown)
		left := b.wait(b.ask("c", time.Hour))
		left.Cancel()
		b.none(b.reply(left))
		b.books.set(nil)
		b.held(0)
	})
}

func TestWhatCannotBeLearntInTimeIsUncertainAndGivenBack(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		lostThenDown := func(calls int) fault {
			if calls == 1 {
				return lostReply
			}
			return refused
		}
		b.books.set(lostThenDown)
		b.refused(b.do(b.ask("a", 0)), semaphore.CodeUncertain)
		b.books.set(nil)
		time.Sleep(time.Second)
		b.held(0)

		b.grant("a")
		w := b.wait(b.ask("b", 3*time.Second))
		b.books.set(lostThenDown)
		began := time.Now()
		go b.do(semaphore.Release{Key: testKey, Holder: "a"})
		b.refused(<-w.Done, semaphore.CodeUncertain)
		if got := time.Since(began); got < 3*time.Second || got > 4*time.Second {
			t.Errorf("told after %v, want within a second after the WAIT of 3s", got)
		}
		time.Sleep(5 * time.Second)
		b.books.set(nil)
		time.Sleep(time.Second)
		b.held(0)
	})
}

func TestCallsThatCameTooLateAreMadeAgain(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.latency = 2 * leastWindow
		go func() {
			time.Sleep(3 * leastWindow)
			b.books.mu.Lock()
			defer b.books.mu.Unlock()
			b.books.latency = time.Millisecond
		}()
		b.grant("a")
		b.held(1)
	})
}

func TestQuitAnswersAtOnce(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		w.Detach()
		b.none(b.reply(w))

		w = b.wait(b.ask("b", time.Hour))
		b.books.set(once(lostReply))
		go b.do(semaphore.Release{Key: testKey, Holder: "a"})
		time.Sleep(restFor / 2)
		w.Detach()
		b.refused(b.reply(w), semaphore.CodeUncertain)
		time.Sleep(2 * time.Second)
		b.held(0)
	})
}

func TestCloseAnswersEverybody(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		b.books.set(always(refused))
		told := make(chan semaphore.Reply, 1)
		go func() { told <- b.do(b.ask("c", 0)) }()
		time.Sleep(time.Second)
		b.close()
		b.none(b.reply(w))
		b.none(<-told) // Redis came back while it was closing
		b.refused(b.do(b.ask("d", 0)), semaphore.CodeShutdown)
	})
}

func TestCancelOfWhoMayHaveBeenServedGivesBackFirst(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		for _, f := range []fault{lostReply, lostCall, lateCall} {
			short := b.ask("a", 0)
			short.Lease = 300 * time.Millisecond
			b.granted(b.do(short))
			w := b.wait(b.ask("b", time.Hour))
			b.books.set(once(f)) // the call at the end of the lease
			time.Sleep(short.Lease - soon + restFor/2)
			if r := b.do(semaphore.Cancel{Key: testKey, Holder: "b"}); r.Value != semaphore.Number(1) {
				t.Errorf("fault %d: cancel: got %v, %v, want 1", f, r.Value, r.Err)
			}
			b.none(b.reply(w))
			b.held(0)
		}
	})
}

func TestWhatRedisRefusesIsToldAndDisturbsNobodyElse(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.grant("a")
		w := b.wait(b.ask("b", time.Hour))
		b.books.set(always(forbidden))
		b.refused(b.do(b.ask("c", 0)), semaphore.CodeBackend)
		b.refused(b.do(semaphore.Release{Key: testKey, Holder: "a"}), semaphore.CodeBackend)
		time.Sleep(20 * time.Second)
		b.unanswered(w)
		b.books.set(nil)
		b.release("a")
		b.granted(b.reply(w))
	})
}

func TestWhatRedisNeverLetsUsGiveBackIsGivenUp(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g := b.grant("a")
		b.books.set(always(forbidden))
		b.core.giveBack(testKey, g)
		time.Sleep(2 * undoFor)
		before := b.books.number()
		time.Sleep(time.Minute)
		if got := b.books.number() - before; got != 0 {
			t.Errorf("calls after it was given up: got %d, want none", got)
		}
	})
}

func TestAnUncertainCreateNamesTheSemaphore(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.books.set(always(lostCall))
		got := b.do(semaphore.Create{Key: testKey, Capacity: 1})
		want := `UNCERTAIN the outcome is not known; ask for the state of "gate" before you go on`
		if fmt.Sprint(got.Err) != want {
			t.Errorf("got %v, want %v", got.Err, want)
		}
	})
}
