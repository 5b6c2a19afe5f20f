package script

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// together makes one call in which each of these holders acquires, or releases.
func (r *rig) together(key string, release bool, holders ...string) []Result {
	r.Helper()
	s := &Step{}
	for i, h := range holders {
		op := Op{Request: semaphore.Acquire{Key: key, Holder: h, Permits: 1, Lease: time.Hour, Label: "of " + h}, Ticket: semaphore.Ticket{Process: r.server, Number: r.serial*1000 + uint64(i) + 1}}
		if release {
			op.Request = semaphore.Release{Key: key, Holder: h}
		}
		s.Ops = append(s.Ops, op)
	}
	return r.step(key, s).Ops
}

// grantsOf says who got which slot, and wants tokens that grow.
func (r *rig) grantsOf(results []Result) (said string) {
	r.Helper()
	var last int64
	for _, result := range results {
		g, ok := result.Value.(*semaphore.Grant)
		if !ok {
			said += "- "
			continue
		}
		if g.Token <= last || g.Replayed || g.Lease != time.Hour {
			r.Errorf("got %+v, want a new grant with a token above %d", g, last)
		}
		last = g.Token
		said += fmt.Sprint(g.Holder, g.Slot(), " ")
	}
	return said
}

func TestThoseWhoAskTogetherGetTheLowestSlotsInTheirOrder(t *testing.T) {
	r := newRig(t)
	r.create("k", 6)
	equal(t, "grants", r.grantsOf(r.together("k", false, "a", "b", "c", "d", "e")), "a0 b1 c2 d3 e4 ")
	for _, result := range r.together("k", true, "d", "b") {
		equal(t, "release", result.Value, any(semaphore.Number(1)))
	}
	equal(t, "grants", r.grantsOf(r.together("k", false, "f", "g", "h", "i", "j")), "f1 g3 h5 - - ")
	r.books("k", 0, 6)
	equal(t, "refused", r.info("k").Counters.Refused, 2)
	for _, row := range r.holders("k") {
		if got := r.acquire("k", row.Holder, 0); !got.Replayed || got.Token != row.Token || got.Slot() != row.Slot || row.Client != "of "+row.Holder {
			t.Errorf("listed %+v, got %+v when it asked again, want the same grant", row, got)
		}
	}
}

func TestWhoWorkedByHandIsTakenOverAmongOthersWhoAsk(t *testing.T) {
	r := newRig(t)
	r.create("k", 4)
	r.do("RPOP", r.lib.layout.Permits("k"))
	r.do("ZADD", r.lib.layout.Holders("k"), r.clock()+1000, "b")
	equal(t, "grants", r.grantsOf(r.together("k", false, "a", "b", "c")), "a0 b1 c2 ")
	r.books("k", 1, 3)
	r.together("k", true, "a", "b", "c")
	r.books("k", 4, 0)
}

func TestWhoBringsAPermitAlongLeavesTheFreeOneToTheNextWhoAsks(t *testing.T) {
	r := newRig(t)
	r.create("k", 2)
	r.take("k", "a", time.Minute)
	equal(t, "grants", r.grantsOf(r.together("k", false, "a", "b", "c")), "a0 b1 - ")
	r.books("k", 0, 2)
}

func TestAReplyAboutMoreRequestsThanWereAskedIsAnError(t *testing.T) {
	s := &Step{Ops: []Op{{Request: semaphore.Acquire{Holder: "a", Permits: 1}}}}
	for _, n := range []int64{-1, 0, 2} {
		reply := []any{int64(1), int64(0), int64(1), int64(1), int64(-1), int64(0), int64(0), int64(0), codeGrants, n, int64(1), int64(1), int64(0)}
		if _, err := ReadServe(s, reply); err == nil {
			t.Errorf("grants of %d requests out of 1: got no error", n)
		}
	}
}
