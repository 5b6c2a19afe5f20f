package fsm

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func renew(holder string) semaphore.Renew { return semaphore.Renew{Key: "k", Holder: holder} }

// pastMaxHold returns a node where "a" has held the only permit with PERSIST for 100 ms, "b" waits, and
// MAXHOLD has just been set to 100 ms.
func pastMaxHold(t *testing.T, settings semaphore.Settings) (n *node, token int64) {
	t.Helper()
	n = newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	g := n.grant(n.at(0, acquire("a", 1, semaphore.Persist, 0)))
	wantQueued(t, n.at(0, acquire("b", 1, 0, time.Minute)))
	settings.MaxHold = semaphore.Some(ms(100))
	n.at(100, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(1), Settings: settings})
	return n, g.Token
}

func TestLoweringMaxHoldKeepsCurrentLeases(t *testing.T) {
	n, token := pastMaxHold(t, semaphore.Settings{})
	wantNumber(t, n.at(5000, semaphore.Check{Key: "k", Holder: "a", Token: token}), 1)
	if info := n.info(5000, "k"); info.Holders != 1 || info.Waiters != 1 || info.Counters.Expirations != 0 {
		t.Errorf("got %+v, want a holding and b waiting", info)
	}
}

func TestRenewPastMaxHoldKeepsTheGrantUntilItsRelease(t *testing.T) {
	n, token := pastMaxHold(t, semaphore.Settings{})
	wantNumber(t, n.at(250, renew("a")), 0)
	wantNumber(t, n.at(251, semaphore.Check{Key: "k", Holder: "a", Token: token}), 1)

	wantNumber(t, n.at(260, release("a")), 1)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Errorf("got grants to %v, want b", got)
	}
	info := n.info(260, "k")
	if c := info.Counters; c.Expirations != 0 || c.Renewals != 0 || c.Releases != 1 || c.HeldTotal != ms(260) {
		t.Errorf("got %+v, want one release after 260 ms", c)
	}
}

func TestPersistPastMaxHoldGetsOneLastLease(t *testing.T) {
	n, token := pastMaxHold(t, semaphore.Settings{Lease: semaphore.Some(ms(500))})
	wantNumber(t, n.at(250, renew("a")), 0)
	wantNumber(t, n.at(700, renew("a")), 0) // does not start another
	wantNumber(t, n.at(749, semaphore.Check{Key: "k", Holder: "a", Token: token}), 1)

	n.at(750)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Errorf("got grants to %v, want b", got)
	}
}

func TestRenewSetsTheLeaseFromNow(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, ms(2000), 0)))
	wantNumber(t, n.at(500, semaphore.Renew{Key: "k", Holder: "a", Lease: ms(1000)}), 1000)
	wantNumber(t, n.at(900, semaphore.Renew{Key: "k", Holder: "a"}), 1000)
	wantNumber(t, n.at(1900, semaphore.Renew{Key: "k", Holder: "a"}), 0)
}

func TestMaxHoldCapsEveryLease(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{MaxHold: semaphore.Some(ms(1000))}})
	if g := n.grant(n.at(0, acquire("a", 1, ms(5000), 0))); g.Lease != ms(1000) {
		t.Errorf("got lease %v, want 1s", g.Lease)
	}
	wantNumber(t, n.at(700, semaphore.Renew{Key: "k", Holder: "a"}), 300)

	// Half a millisecond is left. A reply of 0 would mean that the permit is lost.
	rewind(n.s)
	wantNumber(t, n.apply(entryOf(999_500, renew("a"))).Batches[0].Replies, 1)

	wantNumber(t, n.at(1000, semaphore.Renew{Key: "k", Holder: "a"}), 0)
	wantCode(t, n.at(1000, acquire("a", 1, semaphore.Persist, 0)), semaphore.CodeInvalid)
}
