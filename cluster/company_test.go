package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/fsm"
)

// crowd is a queue whose clients are in two groups: an entry has just answered one, the other is queued.
func crowd(t *testing.T, answered, queued int) (q *queue, now time.Duration) {
	t.Helper()
	q = queueOf(t)
	for range answered {
		q.add(runOf(1, 0))
	}
	f := take(q)
	for range queued {
		q.add(runOf(1, 0))
	}
	q.applied(f.first, time.Second)
	return q, time.Second
}

func leaves(q *queue, now time.Duration) bool { return q.take(max(1, q.term), now, false, 0) != nil }

func TestEntryWaitsForThoseWhomTheLastOneAnswered(t *testing.T) {
	q, now := crowd(t, 8, 8)
	if leaves(q, now) {
		t.Fatal("it leaves with half of the clients")
	}
	for i := range 6 {
		_, room := q.add(runOf(1, now))
		if want := i == 5; room != want {
			t.Errorf("room behind %d of 16 clients: %t, want %t", 9+i, room, want)
		}
	}
	if f := q.take(1, now, false, 0); f == nil || len(f.runs) != 14 {
		t.Errorf("taken: %+v, want an entry with all who are there", f)
	}
}

// Clients of other nodes are company like any others, also for an entry that has answered nobody here.
func TestEntryWaitsForClientsOfOtherNodes(t *testing.T) {
	q, now := queueOf(t), time.Second
	f := q.take(1, now, false, 8)
	f.guests = []guestSection{{BatchHeader: fsm.BatchHeader{Requests: 8}}}
	q.landed(f, now)
	for others, want := range []bool{6: false, 7: true} {
		if got := q.take(1, now, false, others) != nil; got != want {
			t.Errorf("with %d of 8 clients there it leaves: %t, want %t", others, got, want)
		}
	}
}

func TestEntryDoesNotWaitForEverForClientsWhoStayAway(t *testing.T) {
	q, now := crowd(t, 8, 8)
	if got := q.awaits(now); got != patience {
		t.Errorf("it waits for %v, want %v", got, patience)
	}
	if !leaves(q, now+patience) {
		t.Error("it waits for longer")
	}
}

// Where company never comes, ever fewer entries wait for it; where it comes again, all do.
func TestEntriesThatWaitInVainBecomeRare(t *testing.T) {
	q, now := crowd(t, 8, 8)
	var waited []int
	for i := range 1000 {
		if q.awaits(now) > 0 {
			waited = append(waited, i)
			now += patience
		}
		f := q.take(1, now, false, 0)
		for range 8 {
			q.add(runOf(1, now))
		}
		q.applied(f.first, now)
	}
	want := []int{0, 2, 5, 10, 19, 36, 69, 134, 263, 392, 521, 650, 779, 908}
	if !slices.Equal(waited, want) {
		t.Errorf("entries %v have waited, want %v", waited, want)
	}
}

func TestSingleClientWaitsForNobody(t *testing.T) {
	q, now := crowd(t, 1, 0)
	if _, room := q.add(runOf(1, now)); !room || !leaves(q, now) {
		t.Error("its request waits for company")
	}
}

func TestTickAndManyRequestsDoNotWaitForCompany(t *testing.T) {
	q, now := crowd(t, 8, 8)
	if q.take(1, now, true, 0) == nil {
		t.Error("an entry waits that is due for its own sake")
	}
	q, now = crowd(t, 8, 8)
	if _, room := q.add(runOf(worthSecond, now)); !room || !leaves(q, now) {
		t.Error("an entry waits that carries many requests")
	}
}
