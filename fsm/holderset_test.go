package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestHolderSetAgreesWithAMap grows a set until it has an index, then empties it.
func TestHolderSetAgreesWithAMap(t *testing.T) {
	const holders, steps = 100, 5_000
	random := rand.New(rand.NewPCG(3, 4))
	var c holderSet[*grant]
	want := make(map[string]*grant)
	for token := range int64(steps) {
		id := fmt.Sprintf("holder-%d", random.IntN(holders))
		old := want[id]
		growing := token < steps/2
		switch g := (&grant{storedGrant: storedGrant{text: id, holderSize: uint16(len(id)), token: token, end: Time(random.IntN(1000))}}); {
		case old == nil && growing:
			want[id] = g
			c.add(g)
		case old == nil:
		case random.IntN(4) == 0:
			want[id] = new(*old)
			c.replace(old, want[id])
		case !growing || random.IntN(2) == 0:
			delete(want, id)
			c.remove(old)
		}
		if got := c.find(id); got != want[id] {
			t.Fatalf("step %d: got %v for %s, want %v", token, got, id, want[id])
		}
		if token%1000 == 0 {
			compareSet(t, &c, want, holders)
		}
	}
	for _, g := range want {
		c.remove(g)
	}
	compareSet(t, &c, nil, holders)
	if c.byHolder != nil {
		t.Errorf("got an index for an empty set")
	}
}

func compareSet(t *testing.T, c *holderSet[*grant], want map[string]*grant, holders int) {
	t.Helper()
	if err := c.check(); err != nil {
		t.Fatal(err)
	}
	if c.len() != len(want) {
		t.Fatalf("got %d members, want %d", c.len(), len(want))
	}
	for i := range holders {
		id := fmt.Sprintf("holder-%d", i)
		if got := c.find(id); got != want[id] {
			t.Fatalf("got %v for %s, want %v", got, id, want[id])
		}
	}
}

func TestHoldersWithTheSameHashAreToldApart(t *testing.T) {
	index := newHolderIndex[*grant]()
	var first, second *grant
	seen := make(map[uint32]string)
	for i := 0; first == nil; i++ {
		holder := fmt.Sprint(i)
		if other, found := seen[index.hash(holder)]; found {
			first, second = newGrant(other, "", "", "", 1), newGrant(holder, "", "", "", 1)
		}
		seen[index.hash(holder)] = holder
	}
	want := func(when string, a, b *grant) {
		t.Helper()
		if index.find(first.holder()) != a || index.find(second.holder()) != b {
			t.Errorf("%s: found the wrong grants", when)
		}
	}

	index.add(first)
	want("with the first", first, nil)
	index.add(second)
	want("with both", first, second)
	index.remove(first)
	want("with the second", nil, second)
	index.add(first)
	index.remove(second)
	want("with the first again", first, nil)
}
