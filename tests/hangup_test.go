package tests

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

// hangUps are the ways to end a connection.
func hangUps() []func(c *client) error {
	return []func(c *client) error{
		func(c *client) error { return c.Close() },
		func(c *client) error { return c.Reset() },
		func(c *client) error { return c.CloseWrite() },
	}
}

// joined waits until n clients wait for key.
func joined(t *testing.T, c *client, key string, n int64) {
	t.Helper()
	testutil.Await(t, func() error {
		if got := c.Info(key)["waiters"]; got != n {
			return fmt.Errorf("waiters: got %d, want %d", got, n)
		}
		return nil
	})
}

func TestReleaseWakesExactlyOneInOrder(t *testing.T) {
	t.Parallel()
	const clients = 300
	n := start(t)
	a := dial(t, n)
	a.Want("OK", "SEM.CREATE", "pool", 1)
	last := a.Acquire("pool", "HOLDER", "a", "PERSIST")
	line := make([]*client, clients)
	for i := range line {
		line[i] = dial(t, n)
		line[i].Say("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("w", i), "WAIT", 600000)
		joined(t, a, "pool", int64(i+1))
	}

	for i, w := range line[:20] {
		a.Want(1, "SEM.RELEASE", "pool", last.Holder)
		g := w.Granted()
		if g.Holder != fmt.Sprint("w", i) || g.Token <= last.Token {
			t.Fatalf("after %+v: got %+v, want w%d with a larger token", last, g, i)
		}
		last = g
	}
	if err := a.Books("pool", 1, 0, clients-20); err != nil {
		t.Fatal(err)
	}
	for i, w := range line[20:] {
		if !w.Silent(time.Millisecond) {
			t.Fatalf("waiter %d was sent something before its turn", 20+i)
		}
	}
}

func TestHungUpWaiterIsNeverGranted(t *testing.T) {
	t.Parallel()
	onEachWire(t, func(t *testing.T, dial func() *client) {
		a := dial()
		a.Want("OK", "SEM.CREATE", "pool", 1)
		for _, hangUp := range hangUps() {
			a.Acquire("pool", "HOLDER", "a")
			b := dial()
			b.Say("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 600000)
			joined(t, a, "pool", 1)
			if err := hangUp(b); err != nil {
				t.Fatal(err)
			}
			joined(t, a, "pool", 0)
			a.Want(1, "SEM.RELEASE", "pool", "a")
			if err := a.Books("pool", 0, 1, 0); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestHangUpJustBeforeTheRelease closes the socket first: nobody may hold the permit afterwards, though
// the server may not have noticed when it decides.
// Two requests of b are under way: one that its client has left behind unread, and the one that it waits for.
func TestRequestThatIsLeftBehindTakesNobodysPlace(t *testing.T) {
	t.Parallel()
	onEachWire(t, func(t *testing.T, dial func() *client) {
		a := dial()
		a.Want("OK", "SEM.CREATE", "pool", 1)
		for _, hangUp := range hangUps() {
			a.Acquire("pool", "HOLDER", "a")
			old := dial()
			old.Say("SEM.ACQUIRE", "pool", "HOLDER", "x", "WAIT", 600000)
			old.Say("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 600000)
			joined(t, a, "pool", 1)
			b := dial()
			b.Say("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 600000)
			joined(t, a, "pool", 2)

			if err := hangUp(old); err != nil {
				t.Fatal(err)
			}

			joined(t, a, "pool", 1)
			a.Want(1, "SEM.RELEASE", "pool", "a")
			if g := b.Granted(); g.Holder != "b" {
				t.Errorf("got %+v, want a grant for b", g)
			}
			a.Want(1, "SEM.RELEASE", "pool", "b")
		}
	})
}

func TestHangUpJustBeforeTheRelease(t *testing.T) {
	t.Parallel()
	onEachWire(t, func(t *testing.T, dial func() *client) {
		a := dial()
		a.Want("OK", "SEM.CREATE", "pool", 1)
		for round := range 300 {
			a.Acquire("pool", "HOLDER", "a", "WAIT", 30000)
			b := dial()
			b.Say("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("b", round), "WAIT", 600000, "LEASE", 600000)
			joined(t, a, "pool", 1)
			if err := hangUps()[round%3](b); err != nil {
				t.Fatal(err)
			}
			a.Want(1, "SEM.RELEASE", "pool", "a")
			testutil.Await(t, func() error { return a.Books("pool", 0, 1, 0) })
		}
	})
}

// TestHangUpRacesWithTheRelease closes the socket in the same instant: the grant came first and stays,
// or it did not, but nobody is left in line and no permit is lost.
func TestHangUpRacesWithTheRelease(t *testing.T) {
	t.Parallel()
	n := start(t)
	a, look := dial(t, n), dial(t, n)
	a.Want("OK", "SEM.CREATE", "pool", 1)
	kept := 0
	for round := range 1000 {
		holder := fmt.Sprint("b", round)
		a.Acquire("pool", "HOLDER", "a", "WAIT", 30000)
		b := dial(t, n)
		b.Say("SEM.ACQUIRE", "pool", "HOLDER", holder, "WAIT", 600000, "LEASE", 600000)
		joined(t, look, "pool", 1)
		closed := make(chan error)
		go func() { closed <- hangUps()[round%2](b) }()
		a.Want(1, "SEM.RELEASE", "pool", "a")
		if err := <-closed; err != nil {
			t.Fatal(err)
		}
		testutil.Await(t, func() error {
			if i := look.Info("pool"); i["waiters"] != 0 || i["in_use"]+i["available"] != 1 {
				return fmt.Errorf("round %d: got %v, want nobody in line and one permit", round, i)
			}
			return nil
		})
		if a.Ask("SEM.RELEASE", "pool", holder) == int64(1) {
			kept++
		}
		testutil.Await(t, func() error { return look.Books("pool", 0, 1, 0) })
	}
	t.Logf("the grant came first and stayed in %d of 1000 rounds", kept)
}

func TestHeldPermitOutlivesItsConnection(t *testing.T) {
	t.Parallel()
	n := start(t)
	a, look := dial(t, n), dial(t, n)
	a.Want("OK", "SEM.CREATE", "pool", 1)
	a.Acquire("pool", "HOLDER", "a")
	if err := a.Reset(); err != nil {
		t.Fatal(err)
	}
	if got := look.Ask("SEM.ACQUIRE", "pool", "WAIT", 200); got != nil {
		t.Fatalf("acquire: got %v, want none", got)
	}
	look.Want(1, "SEM.RELEASE", "pool", "a")
}
