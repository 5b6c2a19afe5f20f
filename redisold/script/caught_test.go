package script

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// catch sets n permits aside, as a server does that hunts beside clients who work by hand.
func (r *rig) catch(key string, n int) {
	r.Helper()
	for range n {
		if r.do("BLMOVE", r.lib.layout.Permits(key), r.lib.layout.Caught(key), "RIGHT", "LEFT", "0.01") == nil {
			r.Fatal("BLMOVE: got nothing, want a permit")
		}
	}
}

// aside wants so many permits set aside.
func (r *rig) aside(key string, want int64) {
	r.Helper()
	if got := r.do("LLEN", r.lib.layout.Caught(key)); got != want {
		r.Errorf("set aside: got %v, want %d", got, want)
	}
}

func TestWhatADeadServerSetAsideGoesToTheLineOfAnother(t *testing.T) {
	dead := newRig(t)
	dead.create("k", 1)
	dead.catch("k", 1)
	r := dead.beside()

	o := r.step("k", line(waiter("w", 1, 100)))

	equal(t, "served", len(o.Served), 1)
	equal(t, "clients by hand", o.Raw, false)
	r.aside("k", 0)
	r.books("k", 0, 1)
}

func TestWhatADeadServerSetAsideIsNoSignOfClientsByHand(t *testing.T) {
	dead := newRig(t)
	dead.create("k", 2)
	dead.catch("k", 1)
	r := dead.beside()
	r.acquire("k", "a", time.Minute)
	r.aside("k", 1)

	o := r.step("k", line(waiter("w", 2, 100)))

	equal(t, "served", len(o.Served), 0)
	equal(t, "clients by hand", o.Raw, false)
	equal(t, "missing", r.info("k").Missing, 0)
}

func TestWhatADeadServerSetAsideIsPutBackByThePass(t *testing.T) {
	dead := newRig(t)
	dead.create("k", 3)
	dead.catch("k", 2)
	r := dead.beside()
	equal(t, "put back by a reconcile", r.care(semaphore.Reconcile{Key: "k"}).Value.(semaphore.Number), 0)

	equal(t, "missing", r.tend("k").Missing, 0)

	r.aside("k", 0)
	r.books("k", 3, 0)
}

func TestWhoAsksGetsWhatIsSetAsideForNobody(t *testing.T) {
	r := newRig(t)
	r.create("k", 2)
	r.catch("k", 2)

	r.acquire("k", "a", time.Minute)

	r.aside("k", 0)
	r.books("k", 1, 1)
}

func TestPermitsAreSetAsideUntilTheySufficeOrAreBrought(t *testing.T) {
	r := newRig(t)
	r.create("k", 3)
	r.take("k", "raw", time.Minute)
	r.take("k", "raw2", time.Minute)
	r.catch("k", 1)
	gather := func(caught int64) *Outcome {
		s := line(waiter("w", 2, 100))
		s.Caught = caught
		return r.step("k", s)
	}

	equal(t, "served with one of two", len(gather(0).Served), 0)
	r.aside("k", 1)
	equal(t, "served when it is brought", len(gather(1).Served), 0)
	r.aside("k", 0)
	r.books("k", 1, 2)

	r.catch("k", 1)
	equal(t, "released by hand", r.recipe(releaseRecipe, "k", "raw"), any(int64(1)))
	r.catch("k", 1)
	equal(t, "served with both", len(gather(0).Served), 1)
	r.aside("k", 0)
	r.books("k", 0, 3)
}

func TestNoPermitIsSetAsideOfASemaphoreThatWasDeleted(t *testing.T) {
	r := newRig(t)
	r.create("k", 2)
	r.catch("k", 1)
	equal(t, "deleted", r.care(semaphore.Delete{Key: "k"}).Value.(semaphore.Number), 1)
	r.aside("k", 0)
	r.create("k", 2)
	r.books("k", 2, 0)
}

func TestAResizeCountsWhatIsSetAside(t *testing.T) {
	r := newRig(t)
	r.create("k", 3)
	r.catch("k", 2)
	equal(t, "resized up", r.care(semaphore.Resize{Key: "k", Capacity: 4}).Err, nil)
	r.books("k", 2, 0)
	equal(t, "resized down", r.care(semaphore.Resize{Key: "k", Capacity: 1}).Err, nil)
	r.books("k", 0, 0)
	r.tend("k")
	r.books("k", 1, 0)
	r.aside("k", 0)
}
