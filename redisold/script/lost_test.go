package script

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// passOn takes a holder out by hand, and its permit by hand for another, who has not yet said so.
func (r *rig) passOn(key, holder string) {
	r.Helper()
	equal(r, "released by hand", r.recipe(releaseRecipe, key, holder), any(int64(1)))
	if r.do("BRPOP", r.lib.layout.Permits(key), "0.01") == nil {
		r.Fatal("BRPOP: got nothing, want the permit")
	}
}

func TestAHolderTakenOutByHandIsNotPutBackForNobody(t *testing.T) {
	r := newRig(t)
	r.create("k", 1)
	g := r.acquire("k", "ours", time.Minute)
	r.passOn("k", "ours")

	equal(t, "missing", r.tend("k").Missing, 1)
	r.info("k")
	equal(t, "served", len(r.step("k", line(waiter("w", 1, 100))).Served), 0)
	r.books("k", 0, 0)

	r.do("ZADD", "sem:k:holders", r.clock()+time.Minute.Milliseconds(), "raw")
	r.tend("k")
	equal(t, "check", r.number(semaphore.Check{Key: "k", Holder: "ours", Token: g.Token}), 0)
	equal(t, "records", r.do("HLEN", "sem:k:grants"), any(int64(0)))
	r.books("k", 0, 1)
}

func TestAHolderTakenOutByHandMayAskAgain(t *testing.T) {
	for name, q := range map[string]semaphore.Request{
		"acquire":             semaphore.Acquire{Key: "k", Holder: "ours", Permits: 1},
		"renew by no token":   semaphore.Renew{Key: "k", Holder: "ours"},
		"release by no token": semaphore.Release{Key: "k", Holder: "ours"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.create("k", 1)
			r.acquire("k", "ours", time.Minute)
			r.passOn("k", "ours")

			if got := r.ask(q); got.Err != nil || got.Value != nil && got.Value != semaphore.Number(0) {
				t.Errorf("got %+v, want nothing", got)
			}

			r.books("k", 0, 0)
		})
	}
}

func TestAReleaseByTokenAfterTheZSETWasLostPutsNothingIntoTheListAtOnce(t *testing.T) {
	r := newRig(t)
	r.create("k", 1)
	g := r.acquire("k", "ours", time.Minute)
	r.do("DEL", "sem:k:holders")

	equal(t, "release", r.number(semaphore.Release{Key: "k", Holder: "ours", Token: g.Token}), 1)

	r.books("k", 0, 0)
	equal(t, "missing", r.tend("k").Missing, 1)
	equal(t, "put back", r.care(semaphore.Reconcile{Key: "k"}).Value.(semaphore.Number), 1)
}

// TestGrantsOutlastTheLossOfMeta has it deleted by hand while permits are held, reserved and free.
func TestGrantsOutlastTheLossOfMeta(t *testing.T) {
	for name, q := range map[string]semaphore.Request{
		"create":    semaphore.Create{Key: "k", Capacity: 8},
		"reconcile": semaphore.Reconcile{Key: "k", Adopt: true, Capacity: 8},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.create("k", 8)
			r.acquire("k", "gone", time.Minute)
			a := r.acquire("k", "a", time.Minute)
			many := r.ask(semaphore.Acquire{Key: "k", Holder: "many", Permits: 3}).Value.(*semaphore.Grant)
			equal(t, "released", r.number(semaphore.Release{Key: "k", Holder: "gone"}), 1)
			r.take("k", "raw", time.Minute)
			r.do("RPOP", "sem:k:permits")
			r.do("ZADD", "sem:k:holders", r.clock()+time.Minute.Milliseconds(), "\x00semserver:@9:1")
			r.books("k", 2, 6)
			r.do("DEL", "sem:k:meta")
			equal(t, "check without meta", r.number(semaphore.Check{Key: "k", Holder: "a", Token: a.Token}), 0)

			if got := r.care(q); got.Err != nil {
				t.Fatal(got.Err)
			}

			r.books("k", 3, 5)
			for _, g := range []*semaphore.Grant{a, many} {
				equal(t, "check of "+g.Holder, r.number(semaphore.Check{Key: "k", Holder: g.Holder, Token: g.Token}), 1)
			}
			next := r.acquire("k", "next", time.Minute)
			equal(t, "the lowest free slot", next.Slot(), 0)
			if next.Token <= many.Token {
				t.Errorf("token: got %d, want above %d", next.Token, many.Token)
			}
			equal(t, "the slot after all others", r.acquire("k", "last", time.Minute).Slot(), 5)
			for _, holder := range []string{"a", "many", "raw", "next", "last"} {
				equal(t, "release of "+holder, r.number(semaphore.Release{Key: "k", Holder: holder}), 1)
			}
			r.books("k", 8, 0)
		})
	}
}

func TestTheLossOfMetaLosesNoPermitOfTheNextReservation(t *testing.T) {
	r := newRig(t)
	other := r.beside()
	r.create("k", 1)
	r.acquire("k", "a", time.Minute)
	other.step("k", line(waiter("w", 1, 100)))
	equal(t, "release", r.number(semaphore.Release{Key: "k", Holder: "a"}), 1) // which reserves it for the other
	r.books("k", 0, 1)
	r.do("DEL", "sem:k:meta")
	r.create("k", 1)
	r.books("k", 1, 0)
	other.step("k", line(waiter("w", 1, 100)))
	equal(t, "release", r.number(semaphore.Release{Key: "k", Holder: "w"}), 1)
	r.books("k", 1, 0)
}

func TestADeleteWithoutMetaLeavesOnlyThePublicKeys(t *testing.T) {
	r := newRig(t)
	r.create("k", 3)
	r.acquire("k", "a", time.Minute)
	r.acquire("k", "b", time.Minute)
	equal(t, "release", r.number(semaphore.Release{Key: "k", Holder: "a"}), 1)
	r.catch("k", 1)
	r.do("DEL", "sem:k:meta")

	equal(t, "deleted", r.care(semaphore.Delete{Key: "k"}).Value.(semaphore.Number), 0)

	equal(t, "keys", fmt.Sprint(r.do("EXISTS", "sem:k:grants", "sem:k:slots", "sem:k:ends", "sem:k:caught")), "0")
	r.books("k", 2, 1)
}

func TestSlotsStayBelowTheCapacityWhenAKeyOfOursIsDeleted(t *testing.T) {
	for name, permits := range map[string]int64{"one permit": 1, "two permits": 2} {
		for _, end := range []string{grantsEnd, slotsEnd, endsEnd} {
			t.Run(name+end, func(t *testing.T) {
				r := newRig(t)
				r.create("k", 6)
				for n := range 40 {
					r.number(semaphore.Release{Key: "k", Holder: fmt.Sprint("h", n-3+n%2)}) // mostly not the last slot
					g, ok := r.ask(semaphore.Acquire{Key: "k", Holder: fmt.Sprint("h", n), Permits: permits}).Value.(*semaphore.Grant)
					if ok && g.Slots[len(g.Slots)-1].Last >= 6 {
						t.Fatalf("slots: got %v, want them below 6", g.Slots)
					}
					if n%7 == 6 {
						r.do("DEL", "sem:k"+end)
					}
				}
				r.tend("k")
				r.inner("k")
			})
		}
	}
}

func TestACapacityThatNoneCanHaveIsNone(t *testing.T) {
	r := newRig(t)
	for _, capacity := range []string{"", "many", "-1", "1.5", "1e9", "inf", "nan"} {
		r.create("k", 2)
		r.acquire("k", "h", time.Hour)
		r.do("HSET", "sem:k:meta", "capacity", capacity)

		equal(t, capacity, r.care(semaphore.Reconcile{Key: "k"}).Err, error(semaphore.ErrNoSemaphore))

		r.create("k", 2)
		r.books("k", 1, 1)
		r.care(semaphore.Delete{Key: "k", Force: true})
	}
}
