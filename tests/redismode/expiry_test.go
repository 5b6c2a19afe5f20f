package redismode

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
)

// A resource that stores the highest token for each slot can reject a holder whose lease has expired.
func TestExpiredHolderIsFenced(t *testing.T) {
	t.Parallel()
	c := startServer(t, redisd.Run(t).URL()).dial()
	c.Acquire("k", "CAPACITY", 3, "PERMITS", 2, "LEASE", forever)
	expired := c.Acquire("k", "HOLDER", "a", "LEASE", 200)
	next := c.Acquire("k", "HOLDER", "b", "WAIT", forever)
	if next.Slot != expired.Slot {
		t.Errorf("slot: got %d, want %d", next.Slot, expired.Slot)
	}
	wantNewerToken(t, next, expired.Token)
	c.Want(0, "SEM.CHECK", "k", "a", expired.Token)
	c.Want(0, "SEM.RELEASE", "k", "a", "TOKEN", expired.Token)
}

func TestExpiredRawLeaseGoesToWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := startServer(t, r.URL(), "--reconcile-every", "1h").dial()
	c.Want("OK", "SEM.CREATE", "k", 1)
	must(t, dialRaw(t, r).acquire("raw", 200*time.Millisecond))
	c.Acquire("k", "WAIT", forever)
	c.Want(0, "SEM.RELEASE", "k", "raw")
	awaitPermits(t, r, 0, 1)
}
