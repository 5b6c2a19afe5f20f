package metrics

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func everyKey(string) bool { return true }

// use reports n grants of a group of the semaphore "api".
func use(table *GroupTable, group string, n int, cost float64) {
	for range n {
		table.Add([]semaphore.GroupTally{{Key: "api", Group: group, Tally: semaphore.Tally{Grants: 1, Cost: cost}}})
	}
}

// grantsByLabel returns the counter of grants by the value of its first label.
func grantsByLabel(table *GroupTable) map[string]float64 {
	grants := map[string]float64{}
	for _, metric := range table.Families(everyKey, true)[0].GetMetric() {
		grants[metric.GetLabel()[0].GetValue()] = metric.GetCounter().GetValue()
	}
	return grants
}

func TestFloodOfNamesIsSummedUpAndReplacesNoCustomer(t *testing.T) {
	table := newGroupTable(3, everyKey)
	use(table, "acme", 1, 1)
	for i := range 100_000 {
		use(table, fmt.Sprint(i), 1, 1)
	}

	if got := grantsByLabel(table); len(got) != 4 || got["acme"] != 1 || got["true"] != 99_998 {
		t.Errorf("got %v, want acme, two more groups, and the overflow", got)
	}
	if _, complete := table.Heaviest("api", 10); complete {
		t.Error("the heaviest groups are reported as complete")
	}
}

func TestFrequentGroupReplacesALightOneDuringAFlood(t *testing.T) {
	table := newGroupTable(4, everyKey)
	use(table, "costly", 1, 1e6)
	for i := range 100_000 {
		use(table, fmt.Sprint(i), 1, 1)
		if i > 10 && i%100 == 0 {
			use(table, "late", 1, 1)
		}
	}

	if got := grantsByLabel(table); len(got) != 5 || got["late"] < 900 || got["costly"] != 1 {
		t.Errorf("got %v, want the late and the costly group among four", got)
	}
}

func TestOneCostlyGrantReplacesALightGroup(t *testing.T) {
	table := newGroupTable(3, everyKey)
	use(table, "frequent", 1000, 1)
	for i := range 10_000 {
		use(table, fmt.Sprint(i), 1, 1)
	}
	use(table, "nightly", 1, 5000)

	if got := grantsByLabel(table); len(got) != 4 || got["nightly"] != 1 || got["frequent"] != 1000 {
		t.Errorf("got %v, want the nightly and the frequent group among three", got)
	}
}

func TestHeaviestGroupsAreThoseOfTheLastHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newGroupTable(10, everyKey)
		use(table, "old", 1, 1000)
		time.Sleep(30 * time.Minute)
		use(table, "frequent", 20, 1)
		use(table, "costly", 1, 50)
		use(table, "light", 1, 1)
		time.Sleep(31 * time.Minute)

		groups, complete := table.Heaviest("api", 2)
		want := []semaphore.GroupTally{
			{Key: "api", Group: "costly", Tally: semaphore.Tally{Grants: 1, Cost: 50}},
			{Key: "api", Group: "frequent", Tally: semaphore.Tally{Grants: 20, Cost: 20}},
		}
		if !slices.Equal(groups, want) || !complete {
			t.Errorf("got %v and %v, want %v and true", groups, complete, want)
		}
		if got := grantsByLabel(table)["old"]; got != 1 {
			t.Errorf("the counter of the old group is %v, want 1", got)
		}
	})
}

func TestGroupsOfUnselectedSemaphoresAreNotCounted(t *testing.T) {
	for _, cfg := range []Config{{Limit: 0}, {Limit: 10, Patterns: []string{"db*"}}} {
		table := New(cfg, nil).Groups
		use(table, "acme", 1, 1)
		if got := table.Families(everyKey, true); got != nil {
			t.Errorf("%+v: got %v", cfg, got)
		}
	}
}
