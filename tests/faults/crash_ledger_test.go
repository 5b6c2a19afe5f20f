package faults

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// longLease outlasts the crash test.
const longLease = 10 * time.Minute

// knownGrant is a grant as its client knows it.
type knownGrant struct {
	key, holder string
	permits     int64
	token, slot int64
	leaseSince  time.Time // earliest possible start of the lease
}

func (p knownGrant) id() [2]string { return [2]string{p.key, p.holder} }

// ledger records the replies that clients have received, across restarts.
type ledger struct {
	mu       sync.Mutex
	held     map[[2]string]knownGrant // acknowledged, with no release sent
	pending  map[[2]string]knownGrant // an acquire or release is in flight
	released map[[2]string]knownGrant // acknowledged as released
	tokens   map[int64]string         // the holder of every token seen
	highest  int64                    // token before the last kill
	grants   int
	releases int
}

func newLedger() *ledger {
	return &ledger{
		held: map[[2]string]knownGrant{}, pending: map[[2]string]knownGrant{},
		released: map[[2]string]knownGrant{}, tokens: map[int64]string{},
	}
}

// markPending records that a grant's state is unknown until the reply arrives.
func (l *ledger) markPending(p knownGrant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, p.id())
	l.pending[p.id()] = p
}

func (l *ledger) recordNoGrant(p knownGrant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, p.id())
}

// recordGrant records a grant or a renewal, and checks that tokens are unique and increase across restarts.
func (l *ledger) recordGrant(p knownGrant) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, p.id())
	l.held[p.id()] = p
	before, known := l.tokens[p.token]
	if known && before != p.holder {
		return fmt.Errorf("token %d was given to %s and to %s", p.token, before, p.holder)
	}
	if !known && p.token <= l.highest {
		return fmt.Errorf("token %d of %s is not above %d, which was issued before a kill", p.token, p.holder, l.highest)
	}
	if !known {
		l.grants++
	}
	l.tokens[p.token] = p.holder
	return nil
}

func (l *ledger) recordRelease(p knownGrant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, p.id())
	l.released[p.id()] = p
	l.releases++
}

// verify compares a restarted node with the ledger. No worker may be running.
func (l *ledger) verify(c *resptest.Client) {
	c.Helper()
	for token := range l.tokens {
		l.highest = max(l.highest, token)
	}
	l.resolve(c)
	for _, p := range l.released {
		c.Want(0, "SEM.CHECK", p.key, p.holder, p.token)
	}
	clear(l.released) // verifyHolders covers them in later rounds
	for _, p := range l.held {
		l.verifyGrant(c, p)
	}
	for key, capacity := range pools() {
		l.verifyHolders(c, key, capacity)
	}
}

// resolve cancels and releases the requests that were in flight during the crash.
func (l *ledger) resolve(c *resptest.Client) {
	c.Helper()
	for _, p := range l.pending {
		c.MustDo("SEM.CANCEL", p.key, p.holder)
		c.MustDo("SEM.RELEASE", p.key, p.holder)
	}
	clear(l.pending)
}

// verifyGrant checks that a grant still exists and that its lease was not shortened.
func (l *ledger) verifyGrant(c *resptest.Client, p knownGrant) {
	c.Helper()
	c.Want(1, "SEM.CHECK", p.key, p.holder, p.token)
	got := c.Acquire(p.key, "HOLDER", p.holder, "PERMITS", p.permits)
	if got.Token != p.token || got.Slot != p.slot || !got.Replayed {
		c.Fatalf("after a kill: got %+v, want %+v again", got, p)
	}
	// A millisecond is lost to rounding.
	if least := (longLease - time.Since(p.leaseSince)).Milliseconds() - 1; got.Leased < least {
		c.Fatalf("after a kill the lease of %+v has %d ms left, want at least %d", p, got.Leased, least)
	}
}

// verifyHolders checks that SEM.HOLDERS lists only acknowledged grants, each once.
func (l *ledger) verifyHolders(c *resptest.Client, key string, capacity int64) {
	c.Helper()
	permits := int64(0)
	seen := map[[2]string]bool{}
	for cursor := "0"; ; {
		page, ok := c.MustDo("SEM.HOLDERS", key, "CURSOR", cursor, "COUNT", 100).([]any)
		if !ok || len(page) != 2 {
			c.Fatalf("SEM.HOLDERS: got %v, want a page", page)
		}
		for _, row := range page[1].([]any) {
			holder := fmt.Sprint(row.([]any)[0])
			permits += row.([]any)[3].(int64)
			id := [2]string{key, holder}
			if _, known := l.held[id]; !known || seen[id] {
				c.Fatalf("after a kill %s is an unknown or duplicate holder of %s", holder, key)
			}
			seen[id] = true
		}
		if cursor = fmt.Sprint(page[0]); cursor == "0" {
			break
		}
	}
	if err := c.CheckUsage(key, permits, capacity-permits, 0); err != nil {
		c.Fatalf("after a kill: %v", err)
	}
}

// releaseMost releases all but a few grants, so that the state does not grow from round to round.
func (l *ledger) releaseMost(c *resptest.Client) {
	c.Helper()
	const kept = 50
	var surplus []knownGrant
	for _, p := range l.held { // in random order
		if len(l.held)-len(surplus) > kept {
			surplus = append(surplus, p)
		}
	}
	for _, p := range surplus {
		c.MustSend("SEM.RELEASE", p.key, p.holder, "TOKEN", p.token)
	}
	for _, p := range surplus {
		if got := c.MustReceive(); got != int64(1) {
			c.Fatalf("release of %+v: got %v, want 1", p, got)
		}
		delete(l.held, p.id())
		l.recordRelease(p)
	}
}

// drain lets all leases expire and checks that no permit was lost.
func (l *ledger) drain(t *testing.T, c *resptest.Client) {
	t.Helper()
	for _, p := range l.held {
		c.Want(300, "SEM.RENEW", p.key, p.holder, "LEASE", 300)
	}
	for key, capacity := range pools() {
		testutil.Await(t, func() error { return c.CheckUsage(key, 0, capacity, 0) })
	}
}
