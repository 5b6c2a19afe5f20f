package limit

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestGreediestClientIsEvicted compares the table with a scan of all connections.
func TestGreediestClientIsEvicted(t *testing.T) {
	type conn struct {
		slot   *Slot
		client Client
		pinned bool
	}
	var open []*conn // least recently used first

	expectedVictim := func() *conn {
		counts := newTally()
		evictable := slices.DeleteFunc(slices.Clone(open), func(c *conn) bool { return c.pinned })
		for _, c := range evictable {
			counts.add(c.client, 1)
		}
		return slices.MaxFunc(evictable, func(a, b *conn) int {
			return cmp.Or(counts.byUser[a.client.User]-counts.byUser[b.client.User], counts.byClient[a.client]-counts.byClient[b.client])
		})
	}
	forget := func(c *conn) { open = slices.DeleteFunc(open, func(other *conn) bool { return other == c }) }

	const size = 20
	table := NewConns(ConnsConfig{Max: size, MaxPinned: size / 2})
	random := rand.New(rand.NewPCG(1, 2))
	var evicted *conn
	for step := range 20_000 {
		var want *conn
		if len(open) == size {
			want = expectedVictim()
			forget(want)
		}
		evicted = nil
		added := &conn{client: Client{Address: fmt.Sprint(random.IntN(6))}}
		added.slot = table.Add(added.client.Address, func() { evicted = added })
		open = append(open, added)
		if evicted != want {
			t.Fatalf("step %d: evicted %+v, want %+v", step, evicted, want)
		}

		c := open[random.IntN(len(open))]
		user := fmt.Sprint("user", random.IntN(3))
		forget(c)
		switch action := random.IntN(4); {
		case action == 0:
			c.slot.Remove()
			continue
		case c.pinned:
			c.slot.Unpin()
			c.pinned = false
		case action == 1 && c.slot.Pin(user, Share{}):
			c.client.User = user
			c.pinned = true
		default:
			c.slot.Use(user)
			c.client.User = user
		}
		open = append(open, c)
	}

	for _, c := range open {
		c.slot.Remove()
	}
	if left := table.open + len(table.pinned.byClient) + len(table.evictable.clients) + len(table.evictable.users); left > 0 {
		t.Errorf("an empty table has %d entries", left)
	}
}

func TestYoungAndPinnedConnectionsAreNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewConns(ConnsConfig{Max: 2, MaxPinned: 2, Grace: time.Second})
		table.Add("a", func() { t.Error("a pinned connection was evicted") }).Pin("user", Share{})
		silent := table.Add("a", func() {})
		if table.Add("b", func() {}) != nil {
			t.Error("a connection was evicted during its grace")
		}

		time.Sleep(time.Second)

		if table.Add("b", func() {}) == nil {
			t.Error("no connection was evicted after its grace")
		}
		if silent.Pin("user", Share{}) || table.open != 2 {
			t.Error("the evicted connection still has its place")
		}
	})
}

func TestShareFollowsTheFreePlaces(t *testing.T) {
	table := NewConns(ConnsConfig{Max: 2000, MaxPinned: 1000})
	pinAll := func(user, address string, share Share) (count int) {
		for table.Add(address, func() {}).Pin(user, share) {
			count++
		}
		return count
	}

	got := []int{
		pinAll("first", "a", Share{User: 9, Address: 1}),
		pinAll("first", "b", Share{User: 9}),
		pinAll("second", "a", Share{User: 9}),
		pinAll("third", "a", Share{}),
	}

	if want := []int{500, 400, 90, 10}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
