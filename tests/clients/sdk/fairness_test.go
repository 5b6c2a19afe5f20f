//go:build sdk

package sdk

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// These tests fail if a library keeps requests in a queue of its own, where the server cannot see them.

func TestLaterClientDoesNotOvertake(t *testing.T) {
	runAlone(t, allModes, func(f *fixture) {
		f.setCapacity("s", 0)
		earlier := f.enqueueMany(f.client(), 500, "s")
		later := f.enqueueMany(f.client(), 20, "s")
		queue := f.queue("s")

		f.setCapacity("s", 10)
		f.finishAll(slices.Concat(earlier, later))
		f.wantOrder(grantOrder(slices.Concat(earlier, later)), queue)
		f.wantOrder(grantOrder(later), queue[500:])
	})
}

func TestHighestPriorityIsFirst(t *testing.T) {
	runAlone(t, commonModes, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client()
		var others []*task
		for priority := range 50 {
			others = append(others, c.startMany(12, "s", fmt.Sprint("priority=", 1000*priority))...)
		}
		f.await("s", "waiters", 600)
		urgent := f.enqueue(c, "s", "priority=3600000")

		f.setCapacity("s", 1)
		urgent.wantPermit()
		f.wantInfo("s", "grants_waited", 1)

		f.setCapacity("s", 600)
		f.finishAll(append(others, urgent))
	})
}

func TestGroupsAtTheirLimitDoNotBlockAnother(t *testing.T) {
	runAlone(t, commonModes, func(f *fixture) {
		f.do("SEM.CREATE", "s", 5, "GROUPLIMIT", 1)
		c := f.client()
		var busy []*task
		for i := range 4 {
			group := fmt.Sprint("group=busy-", i)
			busy = append(busy, c.hold("s", group))
			busy = append(busy, f.enqueueMany(c, 32, "s", group)...)
		}

		// Outside clients pass the last permit on, so it is never free for a request that is not in the queue.
		f.acquire("s", "outside-1", "GROUP", "outside-1")
		fifth := f.enqueue(c, "s", "group=fifth", "wait=10000")
		outside := resptest.NewClient(f, f.lastNodeAddr())
		outside.MustSend("SEM.ACQUIRE", "s", "HOLDER", "outside-2", "GROUP", "outside-2", "WAIT", 60_000)
		f.await("s", "waiters", 4*32+2)

		f.do("SEM.RELEASE", "s", "outside-1")
		fifth.wantPermit()
		f.wantInfo("s", "grants_waited", 1)

		fifth.finish()
		outside.Granted()
		f.do("SEM.RELEASE", "s", "outside-2")
		f.finishAll(busy)
	})
}

func TestPausedSemaphoreDoesNotSlowAnother(t *testing.T) {
	runAlone(t, commonModes, func(f *fixture) {
		f.setCapacity("paused", 128)
		f.do("SEM.PAUSE", "paused", 600_000)
		c := f.client()
		var stuck []*task
		for i := range 4 {
			stuck = append(stuck, f.enqueueMany(c, 32, "paused", fmt.Sprint("group=", i))...)
		}

		// Each job gets its permit from the queue, when the one before it releases. None has to ask again.
		first := c.hold("other", "capacity=1")
		jobs := f.enqueueMany(c, 39, "other")
		f.finishAll(append(jobs, first))
		f.wantInfo("other", "grants_waited", 39)
		f.wantInfo("other", "refused", 0)

		f.do("SEM.PAUSE", "paused", 0)
		f.finishAll(stuck)
	})
}

func TestRequestsKeepOrderUntilConnected(t *testing.T) {
	s := commonModes
	s.only = func(l library) bool { return l.keepsOrder }
	runAlone(t, s, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		network.Shut()
		tasks := f.client("addrs="+network.Addr).startMany(300, "s")
		f.awaitNewConnection(network)
		network.Restore()
		f.await("s", "waiters", 300)

		var want []string
		for i := range tasks {
			want = append(want, label(i))
		}
		f.wantOrder(f.queueLabels("s"), want)

		f.setCapacity("s", 300)
		f.finishAll(tasks)
	})
}
