package fsm

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// withAbsentee returns a node on which "a" hung up at 10 s, ahead of the waiter "b".
func withAbsentee(t *testing.T) *node {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k"}, acquire("a", 1, 0, time.Hour))
	n.at(10_000, CancelWait{Key: "k", Holder: "a", Ticket: n.last, KeepPosition: true}, acquire("b", 1, 0, time.Hour))
	return n
}

func TestPositionIsKeptForFiveSecondsAcrossASnapshot(t *testing.T) {
	for returned, want := range map[int64]semaphore.Number{14_999: 1, 15_000: 2} {
		n := withAbsentee(t)
		n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
		wantQueued(t, n.at(returned, acquire("a", 1, 0, time.Hour)))
		wantNumber(t, n.at(returned, semaphore.Position{Key: "k", Holder: "a"}), want)
	}
}

func TestGlobalQueueLimitEvictsAbsenteesOfOtherSemaphores(t *testing.T) {
	n := withAbsentee(t)
	n.limits.MaxWaitersAll = 2
	n.at(10_000, semaphore.Create{Key: "other"})
	wantQueued(t, n.at(10_000, semaphore.Acquire{Key: "other", Holder: "c", Permits: 1, Wait: time.Hour}))
	if a := n.s.absent.oldest(); a != nil {
		t.Errorf("absentee %+v was not evicted", a)
	}
}

func TestRevokedHoldersDoNotExceedTheQueueLimit(t *testing.T) {
	n := newNode(t)
	n.limits.MaxWaiters = 1
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("a", 1, 0, 0), acquire("b", 1, 0, time.Hour), release("a"))
	g := n.events[0].Reply.Value.(*semaphore.Grant)
	wantQueued(t, n.at(0, acquire("c", 1, 0, time.Hour)))
	wantNumber(t, n.at(0, semaphore.Pause{Key: "k", Duration: time.Second}), 1000)

	wantNumber(t, n.at(0, Revoke{Key: "k", Holder: "b", Ticket: g.Ticket, Arrival: g.Arrival}), 1)
	if a := n.s.absent.oldest(); a != nil {
		t.Errorf("got absentee %+v beside a full queue", a)
	}
}

func TestPositionDoesNotSurviveItsSemaphore(t *testing.T) {
	n := withAbsentee(t)
	n.at(10_000, semaphore.Delete{Key: "k"}, semaphore.Create{Key: "k"}, acquire("c", 1, 0, time.Hour))
	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
	wantQueued(t, n.at(10_000, acquire("a", 1, 0, time.Hour)))
	wantNumber(t, n.at(10_000, semaphore.Position{Key: "k", Holder: "a"}), 2)
}
