package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/semtest"
	"github.com/semserver/semserver/semaphore"
)

func TestNewRequestsWaitForTheLastUpgrade(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.log, c.peers.version = nil, new(atomic.Int64)
		c.peers.version.Store(3)
		c.restart()
		c.elect()
		c.capacity(0)
		position := semaphore.Position{Key: "k", Holder: "a"}
		if reply := (<-c.send(position))[0]; reply.Err != errUpgradePending {
			t.Errorf("Position with an old member: got %v, want %v", reply, errUpgradePending)
		}
		w := c.enqueue("a")
		w.HangUp()
		<-semtest.Done(w)

		c.peers.version.Store(4)
		time.Sleep(2 * maxTickInterval) // the cluster switches without traffic
		c.do(position)
		c.enqueue("b")
		c.enqueue("a")
		if got := c.do(position); got != semaphore.Number(2) {
			t.Errorf("got position %v, want 2, because version 3 keeps no positions", got)
		}

		grouped := semaphore.Acquire{Key: "k", Holder: "c", Permits: 1, Group: "g"}
		if reply := (<-c.send(grouped))[0]; reply.Err != errUpgradePending {
			t.Errorf("GROUP with an old member: got %v, want %v", reply, errUpgradePending)
		}
		c.peers.version.Store(5)
		time.Sleep(2 * maxTickInterval)
		c.do(grouped)
	})
}

func TestFollowerDoesNotDowngradeBeforeItHasCaughtUp(t *testing.T) {
	b := newBatcher(7, semaphore.DefaultLimits(), func() time.Duration { return 0 }, func() int { return 3 })
	b.add(newCall([]semaphore.Request{semaphore.Pause{Key: "k"}}, 0))
	b.Attach(2)
	if data, _, delay := b.Take(2); data != nil || delay == 0 {
		t.Errorf("got batch %x and delay %v, want only a delay", data, delay)
	}
	b.entryApplied(2, nil, 0)
	if data, _, _ := b.Take(2); data == nil {
		t.Error("got no batch after an entry of the leader's term was applied")
	}
}
