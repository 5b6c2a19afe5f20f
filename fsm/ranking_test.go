package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func pacedRanking() *ranking { return &ranking{storedRanking: storedRanking{budgetScarce: true}} }

// join adds a waiting group to r.
func join(r *ranking, name string, weight, held int64) *group {
	g := &group{held: held}
	g.name = name
	g.weight = semaphore.SomeInt(weight)
	g.turn = uint64(name[0])
	r.admit(g)
	r.add(g)
	return g
}

// serveInOrder makes grants at each group's price, and returns the names of the groups.
func serveInOrder(r *ranking, grants int, prices map[string]int64) string {
	var order strings.Builder
	for range grants {
		g := r.first(1)
		r.remove(g)
		r.charge(g, prices[g.name], false)
		r.add(g)
		order.WriteString(g.name)
	}
	return order.String()
}

func wantOrder(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got the order %s, want %s", got, want)
	}
}

func TestRankingSharesByPriceAndWeight(t *testing.T) {
	r := pacedRanking()
	join(r, "a", 1, 0)
	join(r, "b", 1, 0)
	join(r, "c", 2, 0)
	wantOrder(t, serveInOrder(r, 12, map[string]int64{"a": 60, "b": 20, "c": 60}), "abcbcbabcbcb")
}

// A token of a budget of 10^9 a minute has a price of 60 ns, which is less than the largest weight.
func TestRankingChargesForATinyPrice(t *testing.T) {
	r := pacedRanking()
	join(r, "a", semaphore.MaxWeight, 0)
	join(r, "b", 1, 0)
	order := serveInOrder(r, 200, map[string]int64{"a": 60, "b": 60})
	if got := strings.Count(order, "b"); got < 2 {
		t.Errorf("the light group got %d of 200 grants", got)
	}

	before := r.now
	r.charge(&group{}, 60, true)
	if r.now == before {
		t.Error("a one-time group has not advanced the ranking's virtual time")
	}
}

func TestRankingGivesALateGroupNoCredit(t *testing.T) {
	r := pacedRanking()
	prices := map[string]int64{"a": 10, "b": 10}
	join(r, "a", 1, 0)
	serveInOrder(r, 100, prices)
	join(r, "b", 1, 0)
	wantOrder(t, serveInOrder(r, 5, prices), "babab")
}

func TestRankingLetsAWaitingGroupKeepItsRefund(t *testing.T) {
	r := pacedRanking()
	prices := map[string]int64{"a": 10, "b": 10}
	join(r, "a", 1, 0)
	b := join(r, "b", 1, 0)
	serveInOrder(r, 10, prices)
	r.remove(b)
	r.settle(b, -30)
	r.add(b)
	wantOrder(t, serveInOrder(r, 5, prices), "bbbab")
}

func TestRankingPassesOverACrowdingGroup(t *testing.T) {
	r := pacedRanking()
	a := join(r, "a", 2, 7)
	if r.toPassOver(4) != nil || r.toPassOver(3) != a {
		t.Fatal("a share of 3 must crowd 3 free permits, but not 4")
	}
	r.remove(a)
	a.place = placeByShare
	r.add(a)
	if r.first(3) != a || r.toReadmit(3) != nil || r.toReadmit(4) != a {
		t.Error("the group must be first while it is alone, and return at 4 free permits")
	}
	if b := join(r, "b", 1, 0); r.first(3) != b {
		t.Error("a group that is not crowding must come first")
	}
}

func TestRankingSurvivesTheOverflowOfVirtualTime(t *testing.T) {
	r := pacedRanking()
	prices := map[string]int64{"a": int64(semaphore.MaxPeriod), "b": int64(semaphore.MaxPeriod)}
	join(r, "a", 1, 0)
	join(r, "b", 1, 0)
	order := serveInOrder(r, 20_000, prices)
	if r.now.era == 0 || strings.Contains(order, "aaa") || strings.Contains(order, "bbb") {
		t.Errorf("in era %d, a group was served three times in a row", r.now.era)
	}
}

func TestPassingOverManyGroupsIsSpreadOverEntries(t *testing.T) {
	const groups = 3 * stepsPerEntry
	n := newNode(t)
	rate := semaphore.Settings{Rate: semaphore.NewRate(1, time.Hour, groups)}
	applyAll(t, n.s, 0, semaphore.Create{Key: "k", Capacity: groups + 1, Settings: rate})
	for _, prefix := range []string{"holds ", "waits "} {
		applyAll(t, n.s, 0, times(groups, func(i int) []semaphore.Request {
			return []semaphore.Request{inGroup(fmt.Sprint(i), fmt.Sprint(prefix, i))}
		})...)
	}

	// Without the rate, all groups have to move to the order by share before the next grant.
	off := semaphore.Settings{Rate: semaphore.NewRate(0, 0, 0)}
	n.at(0, semaphore.Resize{Key: "k", Settings: off})
	entries := 1
	for ; n.hasBacklog(); entries++ {
		n.at(0)
	}
	if got := n.granted(); len(got) != 1 || entries < 3 {
		t.Errorf("got grants to %v after %d entries, want one after at least 3", got, entries)
	}
}
