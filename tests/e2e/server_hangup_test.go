package e2e

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func hangUps() []func(c *resptest.Client) error {
	return []func(c *resptest.Client) error{
		func(c *resptest.Client) error { return c.Close() },
		func(c *resptest.Client) error { return c.Reset() },
		func(c *resptest.Client) error { return c.CloseWrite() },
	}
}

// Holder b has two requests: a stale one in the pipeline of a closed connection, and a retry that is waiting.
func TestServerStaleRequestDoesNotSupersedeRetry(t *testing.T) {
	t.Parallel()
	withAndWithoutTLS(t, func(t *testing.T, dial func() *resptest.Client) {
		a := dial()
		a.Want("OK", "SEM.CREATE", "pool", 1)
		for _, hangUp := range hangUps() {
			a.Acquire("pool", "HOLDER", "a")
			old := dial()
			old.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "x", "WAIT", 600000)
			old.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 600000)
			a.AwaitWaiters("pool", 1)
			b := dial()
			b.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 600000)
			a.AwaitWaiters("pool", 2)

			if err := hangUp(old); err != nil {
				t.Fatal(err)
			}

			a.AwaitWaiters("pool", 1)
			a.Want(1, "SEM.RELEASE", "pool", "a")
			if g := b.Granted(); g.Holder != "b" {
				t.Errorf("got %+v, want a grant for b", g)
			}
			a.Want(1, "SEM.RELEASE", "pool", "b")
		}
	})
}

// The backend may grant the permit before the server notices the disconnect. That grant must be revoked.
func TestServerHangUpJustBeforeTheRelease(t *testing.T) {
	t.Parallel()
	withAndWithoutTLS(t, func(t *testing.T, dial func() *resptest.Client) {
		a := dial()
		a.Want("OK", "SEM.CREATE", "pool", 1)
		for round := range 100 {
			a.Acquire("pool", "HOLDER", "a", "WAIT", 30000)
			b := dial()
			b.MustSend("SEM.ACQUIRE", "pool", "HOLDER", fmt.Sprint("b", round), "WAIT", 600000, "LEASE", 600000)
			a.AwaitWaiters("pool", 1)

			// Close could take effect late: a process that another test forks keeps the socket open until its exec.
			// Package server tests the other ways to hang up.
			noError(t, b.CloseWrite())
			a.Want(1, "SEM.RELEASE", "pool", "a")

			testutil.Await(t, func() error { return a.CheckUsage("pool", 0, 1, 0) })
		}
	})
}

// The grant may or may not be delivered, but no permit is lost and no waiter remains.
func TestServerHangUpRacesWithTheRelease(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	a, observer := n.Dial(), n.Dial()
	a.Want("OK", "SEM.CREATE", "pool", 1)
	const rounds = 300
	kept := 0
	for round := range rounds {
		holder := fmt.Sprint("b", round)
		a.Acquire("pool", "HOLDER", "a", "WAIT", 30000)
		b := n.Dial()
		b.MustSend("SEM.ACQUIRE", "pool", "HOLDER", holder, "WAIT", 600000, "LEASE", 600000)
		observer.AwaitWaiters("pool", 1)
		closed := make(chan error)
		go func() { closed <- hangUps()[round%2](b) }()
		a.Want(1, "SEM.RELEASE", "pool", "a")
		if err := <-closed; err != nil {
			t.Fatal(err)
		}
		testutil.Await(t, func() error {
			if i := observer.Info("pool"); i["waiters"] != 0 || i["in_use"]+i["available"] != 1 {
				return fmt.Errorf("round %d: got %v, want no waiters and one permit", round, i)
			}
			return nil
		})
		if a.MustDo("SEM.RELEASE", "pool", holder) == int64(1) {
			kept++
		}
		testutil.Await(t, func() error { return observer.CheckUsage("pool", 0, 1, 0) })
	}
	t.Logf("the grant was delivered in %d of %d rounds", kept, rounds)
}
