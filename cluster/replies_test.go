package cluster

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

// justBefore and justAfter are slightly shorter and longer than the grace period. A moment is the time
// that a node needs to notice that it is the leader and to write its first entries.
const (
	moment     = 2 * termStartRetry
	justBefore = 5*time.Second - moment // of the default grace
	justAfter  = 2 * moment
)

func TestUncertainGrantIsRevokedAfterGrace(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.uncertain(forHolder("h", 0))
		time.Sleep(justBefore)
		c.want("within the grace", 1, 0, 0)
		time.Sleep(justAfter)
		c.want("after the grace", 0, 0, 0)
	})
}

func TestUncertainGrantIsKeptAfterRetry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.uncertain(forHolder("h", 0))
		time.Sleep(justBefore)
		if g := c.grant("h"); !g.Replayed {
			t.Errorf("the repeat got %+v, want the grant that was decided before", g)
		}
		time.Sleep(time.Minute)
		c.want("after the grace", 1, 0, 0)
	})
}

func TestUncertainReplayKeepsTheGrant(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("h")
		c.uncertain(forHolder("h", 0))
		time.Sleep(time.Minute)
		c.want("after the grace", 1, 0, 0)
	})
}

// withUncertainWaiter runs a test in which "a" holds the permit, and "h" was queued after it got UNCERTAIN.
func withUncertainWaiter(t *testing.T, test func(*testing.T, *fakeRaft)) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		c.uncertain(semaphore.Release{Key: "k", Holder: "unknown"}, forHolder("h", time.Minute))
		test(t, c)
	})
}

func TestUncertainWaiterIsCanceledAfterGrace(t *testing.T) {
	withUncertainWaiter(t, func(t *testing.T, c *fakeRaft) {
		time.Sleep(justBefore)
		c.want("within the grace", 1, 1, 0)
		time.Sleep(justAfter)
		c.want("after the grace", 1, 0, 0)
		if n := len(c.node.waiters.byTicket); n != 0 {
			t.Errorf("the node has %d waits, want 0", n)
		}
	})
}

func TestUncertainWaiterKeepsItsPlaceAfterRetry(t *testing.T) {
	withUncertainWaiter(t, func(t *testing.T, c *fakeRaft) {
		time.Sleep(justBefore - moment)
		c.enqueue("later")
		h := c.enqueue("h")
		time.Sleep(10 * time.Second)
		c.want("after the grace", 1, 2, 0)
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		synctest.Wait()
		if g := c.granted(<-semtest.Done(h)); g.Holder != "h" {
			t.Errorf("granted to %s, want h", g.Holder)
		}
		time.Sleep(10 * time.Second)
		c.want("long after the grant", 1, 1, 0)
	})
}

func TestGrantToUncertainWaiterIsRevokedAfterGrace(t *testing.T) {
	withUncertainWaiter(t, func(t *testing.T, c *fakeRaft) {
		time.Sleep(time.Second)
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		time.Sleep(justBefore)
		c.want("within the grace", 1, 0, 0)
		time.Sleep(justAfter)
		c.want("after the grace", 0, 0, 0)
	})
}

// install gives the node its log, including pending entries, as a snapshot in place of entries.
func (c *fakeRaft) install() {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, c.undecided...)
	state := fsm.New()
	for _, e := range c.log {
		if _, err := state.Apply(e.data, e.term, nil); err != nil {
			c.t.Fatal(err)
		}
	}
	var b bytes.Buffer
	if _, err := state.Snapshot().WriteTo(&b); err != nil {
		c.t.Fatal(err)
	}
	if err := c.node.stateMachine.Restore(io.NopCloser(&b)); err != nil {
		c.t.Fatal(err)
	}
}

// reelect ends the leadership under which the pending entries were proposed, and begins another.
func (c *fakeRaft) reelect() {
	for _, e := range c.pending() {
		c.lose(e)
	}
	c.release()
	c.elect()
}

// A snapshot replaces the entry with the request. What the client got is looked up in the state.
func TestClientIsAnsweredFromAnInstalledSnapshot(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.hold()
		granted := c.send(forHolder("a", 0))
		c.install()
		g := c.granted((<-granted)[0])
		c.reelect()
		if again := c.grant("a"); again.Token != g.Token {
			t.Errorf("got token %d, want %d, which is held", g.Token, again.Token)
		}
		c.hold()
		queued := c.send(forHolder("b", time.Minute))
		released := c.send(semaphore.Release{Key: "k", Holder: "unknown"})
		synctest.Wait()
		c.flushFirst()
		w, ok := (<-queued)[0].Value.(*semaphore.Waiting)
		if !ok {
			t.Fatal("b does not wait")
		}
		c.install()
		if got := (<-released)[0].Err; !errors.Is(got, semaphore.Uncertain("")) {
			t.Errorf("the release got %v, want UNCERTAIN", got)
		}
		c.reelect()
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		c.granted(<-semtest.Done(w))
		time.Sleep(time.Minute)
		c.want("long after", 1, 0, 0)
	})
}

func TestPipelineIsAnsweredFromAnInstalledSnapshot(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(2)
		c.hold()
		sent := c.send(forHolder("a", 0), forHolder("b", 0))
		c.install()
		replies := <-sent
		for i, holder := range []string{"a", "b"} {
			if g := c.granted(replies[i]); g.Holder != holder {
				t.Errorf("got a grant to %s, want %s", g.Holder, holder)
			}
		}
		c.reelect()
	})
}

// flushFirst commits the oldest pending entry.
func (c *fakeRaft) flushFirst() {
	c.mu.Lock()
	e := c.undecided[0]
	c.undecided = c.undecided[1:]
	e.future.resolve(c.commit(e), nil)
	c.mu.Unlock()
	synctest.Wait()
}

// A client that got UNCERTAIN before the snapshot was installed can ask again within the grace period.
func TestGrantInASnapshotIsRevokedAfterUncertainUnlessItsHolderAsksAgain(t *testing.T) {
	for name, again := range map[string]bool{"asks again": true, "does not": false} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *fakeRaft) {
				c.capacity(1)
				c.hold()
				told := c.send(forHolder("h", 0))
				if reply := (<-told)[0]; !errors.Is(reply.Err, semaphore.Uncertain("")) {
					t.Fatalf("got %v, want UNCERTAIN", reply)
				}
				c.install()
				c.reelect()
				time.Sleep(justBefore - moment)
				c.want("within the grace", 1, 0, 0)
				held := int64(0)
				if again {
					c.grant("h")
					held = 1
				}
				time.Sleep(justAfter + 2*moment)
				c.want("after the grace", held, 0, 0)
			})
		})
	}
}

// The permit was granted to a waiter in an entry that a snapshot replaces.
func TestWaiterIsGrantedByAnInstalledSnapshot(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		w := c.enqueue("b")
		c.hold()
		c.send(semaphore.Release{Key: "k", Holder: "a"})
		c.install()
		c.reelect()
		if g := c.granted(<-semtest.Done(w)); g.Holder != "b" {
			t.Errorf("granted to %s, want b", g.Holder)
		}
		time.Sleep(time.Minute)
		c.want("long after", 1, 0, 0)
	})
}
