package cluster

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// install gives the node its log, with what is undecided, as a snapshot in place of entries.
func (c *manual) install() {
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
	if err := c.node.machine.Restore(io.NopCloser(&b)); err != nil {
		c.t.Fatal(err)
	}
}

// succession ends the leadership under which everything undecided was proposed, and begins another.
func (c *manual) succession() {
	for _, e := range c.pending() {
		c.lose(e)
	}
	c.release()
	c.elect()
}

// hide lets a client ask, and installs a snapshot over the outcome. It says when the client was told that
// this is not known.
func hide(c *manual, before bool, requests ...semaphore.Request) {
	c.t.Helper()
	c.hold()
	told := c.ask(requests...)
	if before {
		time.Sleep(c.cfg.Hold + time.Second)
	}
	c.install()
	c.succession()
	for _, reply := range <-told {
		if !errors.Is(reply.Err, semaphore.Uncertain("")) {
			c.t.Fatalf("told %v, want UNCERTAIN", reply)
		}
	}
}

// hiddenUnderSnapshot runs a test for a client that was told UNCERTAIN before a snapshot was installed, and after.
func hiddenUnderSnapshot(t *testing.T, test func(t *testing.T, c *manual, before bool)) {
	for name, before := range map[string]bool{"told before": true, "told after": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *manual) {
				c.capacity(1)
				test(t, c, before)
			})
		})
	}
}

func TestGrantUnderASnapshotThatNobodyRepeatsIsGivenBackAfterTheGrace(t *testing.T) {
	hiddenUnderSnapshot(t, func(t *testing.T, c *manual, before bool) {
		hide(c, before, semaphore.Release{Key: "k", Holder: "nobody"}, forHolder("h", 0))
		time.Sleep(justBefore - moment)
		c.want("within the grace", 1, 0, 0)
		time.Sleep(justAfter + moment + sweepEvery)
		c.want("after the grace", 0, 0, 0)
	})
}

func TestGrantUnderASnapshotThatItsHolderRepeatsStays(t *testing.T) {
	hiddenUnderSnapshot(t, func(t *testing.T, c *manual, before bool) {
		hide(c, before, forHolder("h", 0))
		time.Sleep(justBefore - moment)
		if g := c.grant("h"); !g.Replayed {
			t.Errorf("the repeat got %+v, want the grant that was decided before", g)
		}
		time.Sleep(time.Minute)
		c.want("after the grace", 1, 0, 0)
	})
}

func TestPlaceUnderASnapshotThatNobodyRepeatsIsLeftAfterTheGrace(t *testing.T) {
	hiddenUnderSnapshot(t, func(t *testing.T, c *manual, before bool) {
		c.grant("a")
		hide(c, before, semaphore.Release{Key: "k", Holder: "nobody"}, forHolder("h", time.Hour))
		time.Sleep(justBefore - moment)
		c.want("within the grace", 1, 1, 0)
		time.Sleep(justAfter + moment + sweepEvery)
		c.want("after the grace", 1, 0, 0)
	})
}

// The leader may tell after all: then what the caller has got is not given back.
func TestGrantUnderASnapshotThatTheLeaderTellsOfStays(t *testing.T) {
	inBubble(t, func(t *testing.T, c *manual) {
		c.capacity(1)
		c.hold()
		told := c.ask(forHolder("h", 0))
		c.next()
		ticket := semaphore.Ticket{Process: c.node.queue.incarnation, Number: c.node.queue.outstanding(c.term.Load())[0].first}
		c.install()
		time.Sleep(time.Second)
		grant := &semaphore.Grant{Holder: "h", Token: 1, Ticket: ticket}
		if err := c.node.machine.replied(fsm.BatchResult{Process: ticket.Process, First: ticket.Number, Replies: []semaphore.Reply{{Value: grant}}}); err != nil {
			t.Fatal(err)
		}
		c.granted((<-told)[0])
		c.succession()
		time.Sleep(time.Minute)
		c.want("long after", 1, 0, 0)
	})
}

// The client of a wait was told UNCERTAIN, and a snapshot hides that it was granted. Where there was another one
// before, the node is about to ask again.
func TestGrantToAWaiterUnderASnapshotIsGivenBackAfterTheGrace(t *testing.T) {
	for name, twice := range map[string]bool{"one snapshot": false, "two snapshots": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *manual) {
				c.capacity(1)
				c.grant("a")
				w, ok := c.do(forHolder("h", time.Second)).(*semaphore.Waiting)
				if !ok {
					t.Fatal("h does not stand in line")
				}
				c.hold()
				c.ask(semaphore.Release{Key: "k", Holder: "a"})
				if twice {
					c.leads.Store(false)
					c.install()
				}
				if reply := <-w.Done; !errors.Is(reply.Err, semaphore.Uncertain("")) {
					t.Fatalf("told %v, want UNCERTAIN", reply)
				}
				c.install()
				c.succession()
				synctest.Wait()
				time.Sleep(justBefore - moment)
				c.want("within the grace", 1, 0, 0)
				time.Sleep(justAfter + moment + sweepEvery)
				c.want("after the grace", 0, 0, 0)
			})
		})
	}
}
