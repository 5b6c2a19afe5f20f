package check

import (
	"testing"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// invalidHistory is a history that at least one check must reject.
type invalidHistory struct {
	name      string
	invariant string
	ops       []history.Op
	// linearizable is set if only Invariants detects the violation.
	linearizable bool
}

func invalidHistories() []invalidHistory {
	return []invalidHistory{
		{"over capacity", "capacity", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, granted("b", 2, 0))}, false},
		{"shared slot", "slots", []history.Op{at(0, 10, onKeyTwo(granted("a", 1, 0))), at(20, 30, onKeyTwo(granted("b", 2, 0)))}, false},
		{"slot out of range", "slots", []history.Op{at(0, 10, granted("a", 1, 1))}, true},
		{"decreasing token", "tokens", []history.Op{at(0, 10, granted("a", 7, 0)), at(20, 30, release("a", 7, 1)), at(40, 50, granted("b", 6, 0))}, false},
		{"same token for two holders", "tokens", []history.Op{at(0, 10, granted("a", 7, 0)), at(20, 30, release("a", 7, 1)), at(40, 50, granted("b", 7, 0))}, false},
		{"one token for two grants of a holder", "tokens", []history.Op{at(0, 10, granted("a", 7, 0)), at(20, 30, granted("a", 7, 0))}, false},
		{"replay without a grant", "tokens", []history.Op{at(0, 10, replayed("a", 7, 0, second))}, false},
		{"lost acknowledged grant", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, check("a", 1, 0))}, false},
		{"lost grant is granted again", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, granted("a", 2, 0))}, false},
		{"null reply to the current holder", "acknowledged grants", []history.Op{at(0, 10, onKeyTwo(granted("a", 1, 0))), at(20, 30, onKeyTwo(acquire("a")))}, false},
		{"lost renewal", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(1500, 1510, renew("a", 1, 2*second)), at(3000, 3010, release("a", 1, 0))}, false},
		{"lost release", "releases", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, release("a", 1, 1)), at(40, 50, check("a", 1, 1))}, false},
		{"replay changes the slot", "acknowledged grants", []history.Op{at(0, 10, onKeyTwo(granted("a", 1, 0))), at(20, 30, onKeyTwo(replayed("a", 1, 1, second*19/10)))}, true},
		{"replay shortens the lease", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, replayed("a", 1, 0, second))}, true},
		{"replay extends the lease", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, replayed("a", 1, 0, 3*second))}, true},
		{"lease shorter than requested", "leases", []history.Op{at(0, 10, shorter(granted("a", 1, 0)))}, true},
		{"renewal shorter than requested", "leases", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, shorter(renew("a", 1, second)))}, true},
		{"early expiry", "acknowledged grants", []history.Op{at(0, 10, granted("a", 1, 0)), at(1900, 1910, renew("a", 1, 0))}, false},
		{"early expiry revealed by the next grant", "capacity", []history.Op{at(0, 10, granted("a", 1, 0)), at(1900, 1910, granted("b", 2, 0))}, false},
		{"revived lease", "releases", []history.Op{at(0, 10, granted("a", 1, 0)), at(2500, 2510, check("a", 1, 0)), at(2600, 2610, renew("a", 1, 2*second))}, false},
		{"late expiry", "expiry", append(busy("two", 5000), at(0, 10, granted("a", 1, 0)), at(4000, 4010, check("a", 1, 1))), true},
		{"double release", "releases", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, release("a", 1, 1)), at(25, 35, release("a", 1, 1))}, false},
		{"waiter is overtaken", "queue", []history.Op{
			at(0, 10, granted("x", 1, 0)), at(20, 900, withWait(granted("a", 3, 0), 5*second)), at(30, 40, queue("a")),
			at(50, 500, withWait(granted("b", 2, 0), 5*second)), at(400, 410, release("x", 1, 1)), at(600, 610, release("b", 2, 1)),
		}, true},
		{"waiter is overtaken and times out", "queue", []history.Op{
			at(0, 10, granted("x", 1, 0)), at(20, 1030, withWait(acquire("a"), second)), at(30, 40, queue("a")),
			at(50, 500, withWait(granted("b", 2, 0), 5*second)), at(400, 410, release("x", 1, 1)),
		}, true},
		{"queue position lost in a node failure", "queue", []history.Op{
			at(0, 10, granted("x", 1, 0)), at(20, 100, lost(withWait(acquire("a"), 5*second))), at(30, 40, queue("a")),
			at(50, 500, withWait(granted("b", 2, 0), 5*second)), at(110, 900, withWait(granted("a", 3, 0), 5*second)),
			at(400, 410, release("x", 1, 1)), at(600, 610, release("b", 2, 1)),
		}, true},
		{"no reply", "replies", []history.Op{at(0, 9000, timedOut("a"))}, true},
		{"late reply", "replies", []history.Op{at(0, 10, granted("x", 1, 0)), at(20, 3000, withWait(acquire("a"), second)), at(1900, 1910, renew("x", 1, 2*second))}, true},
		{"early null", "replies", []history.Op{at(0, 10, granted("x", 1, 0)), at(20, 900, withWait(acquire("a"), second))}, true},
		{"null reply with a free permit", "", []history.Op{at(0, 10, acquire("a"))}, false},
		{"grant after null", "replies", []history.Op{at(0, 10, granted("x", 1, 0)), at(20, 30, acquire("a")), at(40, 50, release("x", 1, 1)), at(60, 70, release("a", 0, 1))}, false},
		{"grant after rejection", "replies", []history.Op{at(0, 10, rejected(acquire("a"), "CLUSTERDOWN")), at(60, 70, release("a", 0, 1))}, false},
		{"grant after the grace period of SHUTDOWN", "replies", []history.Op{at(0, 10, shutDown(withWait(acquire("a"), 60*second))), at(8000, 8010, release("a", 0, 1))}, false},
		{"unexpected rejection", "replies", []history.Op{at(0, 10, rejected(acquire("a"), "CONFLICT"))}, true},
		{"capacity changes by itself", "settings", []history.Op{at(0, 10, capacityIs(5))}, true},
		{"lost resize", "settings", []history.Op{at(0, 10, resize(5)), at(20, 30, capacityIs(1))}, true},
		{"late copy of a resize", "settings", []history.Op{at(0, 10, resize(5)), at(20, 30, resize(6)), at(40, 50, capacityIs(5))}, true},
		{"unresolved resize undoes a newer one", "settings", []history.Op{at(0, 10, lost(resize(5))), at(20, 30, resize(6)), at(40, 50, capacityIs(5))}, true},
		{"rejected resize takes effect", "settings", []history.Op{at(0, 10, rejected(resize(5), "unavailable")), at(20, 30, capacityIs(5))}, true},
		{"in_use above capacity", "capacity", []history.Op{at(0, 10, counters(2))}, false},
		{"in_use counts a released permit", "", []history.Op{at(0, 10, granted("a", 1, 0)), at(20, 30, release("a", 1, 1)), at(40, 50, counters(1))}, false},
		{"in_use omits a holder", "", []history.Op{at(0, 10, granted("a", 1, 0)), at(40, 50, counters(0)), at(60, 70, release("a", 1, 1))}, false},
		{"released permit is not granted", "", []history.Op{
			at(0, 10, granted("a", 1, 0)), at(20, 30, release("a", 1, 1)), at(40, 50, acquire("b")), at(60, 70, granted("c", 2, 0)),
		}, false},
	}
}

func TestInvalidHistories(t *testing.T) {
	for _, tt := range invalidHistories() {
		t.Run(tt.name, func(t *testing.T) {
			l := recorded(tt.ops)
			found := Invariants(l, testConfig())
			if tt.invariant == "" && len(found) > 0 {
				t.Errorf("unexpected violations: %v", found)
			}
			if tt.invariant != "" && !violates(found, tt.invariant) {
				t.Errorf("got violations %v, want one of invariant %s", found, tt.invariant)
			}
			for _, v := range Linearizable(l, testConfig(), timeout) {
				if v.Undecided {
					t.Errorf("%s: linearizability check timed out", v.Key)
				}
				if v.Key == tt.ops[len(tt.ops)-1].Key && v.Linearizable != tt.linearizable {
					t.Errorf("%s: linearizable = %v, want %v\n%s", v.Key, v.Linearizable, tt.linearizable, v.Description)
				}
			}
		})
	}
}

func violates(found []Violation, invariant string) bool {
	for _, v := range found {
		if v.Invariant == invariant {
			return true
		}
	}
	return false
}
