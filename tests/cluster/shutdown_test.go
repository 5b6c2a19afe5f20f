package cluster

import (
	"fmt"
	"io"
	"testing"
)

func TestLeaderShutdownKeepsQueuePositions(t *testing.T) {
	t.Parallel()
	s := startCluster(t, "--waiter-grace", "60s")
	lead, rest := s.leader(), s.followers()
	admin := s.dial(rest[0])
	admin.Want("OK", "SEM.CREATE", "pool", 1)
	last := admin.Acquire("pool", "HOLDER", "x", "LEASE", 600_000)
	var queue []*client
	var names []string
	for i, node := range []int{lead, rest[0], lead, rest[1], lead} {
		w := s.dial(node)
		names = append(names, fmt.Sprint("w", i))
		w.MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600_000)
		admin.awaitQueue("pool", names...)
		queue = append(queue, w)
	}

	stop(t, s.members[lead].node)

	// Reconnect in a different order.
	for _, i := range []int{4, 0, 2} {
		queue[i].WantError("SHUTDOWN")
		if _, err := queue[i].Receive(testTimeout); err != io.EOF {
			t.Errorf("after SHUTDOWN: got %v, want the connection closed", err)
		}
		queue[i] = s.dial(rest[i%2])
		queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600_000)
	}
	admin.awaitReconnects("pool")
	admin.awaitQueue("pool", names...)
	for i, w := range queue {
		admin.Want(1, "SEM.RELEASE", "pool", last.Holder)
		g := w.Granted()
		if g.Holder != names[i] || g.Token <= last.Token || g.Replayed {
			t.Errorf("grant %d: got %+v after %+v, want a new grant for %s", i, g, last, names[i])
		}
		last = g
	}
}
