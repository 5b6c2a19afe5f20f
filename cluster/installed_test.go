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
	if err := c.node.stateMachine.Restore(io.NopCloser(&b)); err != nil {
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

// A snapshot replaces the entry with the request. What the client got is looked up in the state.
func TestClientIsAnsweredFromAnInstalledSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *manual) {
		c.capacity(1)
		c.hold()
		granted := c.ask(forHolder("a", 0))
		c.install()
		g := c.granted((<-granted)[0])
		c.succession()
		if again := c.grant("a"); again.Token != g.Token {
			t.Errorf("got token %d, want %d, which is held", g.Token, again.Token)
		}
		c.hold()
		queued := c.ask(forHolder("b", time.Minute))
		released := c.ask(semaphore.Release{Key: "k", Holder: "nobody"})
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
		c.succession()
		c.do(semaphore.Release{Key: "k", Holder: "a"})
		c.granted(<-w.Done)
		time.Sleep(time.Minute)
		c.want("long after", 1, 0, 0)
	})
}

// flushFirst commits the oldest undecided entry.
func (c *manual) flushFirst() {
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
			inBubble(t, func(t *testing.T, c *manual) {
				c.capacity(1)
				c.hold()
				told := c.ask(forHolder("h", 0))
				if reply := (<-told)[0]; !errors.Is(reply.Err, semaphore.Uncertain("")) {
					t.Fatalf("got %v, want UNCERTAIN", reply)
				}
				c.install()
				c.succession()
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
	inBubble(t, func(t *testing.T, c *manual) {
		c.capacity(1)
		c.grant("a")
		w := c.line("b")
		c.hold()
		c.ask(semaphore.Release{Key: "k", Holder: "a"})
		c.install()
		c.succession()
		if g := c.granted(<-w.Done); g.Holder != "b" {
			t.Errorf("granted to %s, want b", g.Holder)
		}
		time.Sleep(time.Minute)
		c.want("long after", 1, 0, 0)
	})
}
