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
		n.s = restored(t, snapshotOf(t, n.s))
		wantQueued(t, n.at(returned, acquire("a", 1, 0, time.Hour)))
		wantNumber(t, n.at(returned, semaphore.Position{Key: "k", Holder: "a"}), want)
	}
}

func TestGlobalQueueLimitEvictsAbsenteesOfOtherSemaphores(t *testing.T) {
	n := withAbsentee(t)
	n.limits.MaxWaitersAll = 2
	wantQueued(t, n.at(10_000, semaphore.Acquire{Key: "other", Holder: "c", Permits: 1, Wait: time.Hour, Create: true}))
	if a := n.s.absent.oldest(); a != nil {
		t.Errorf("absentee %+v was not evicted", a)
	}
}
