package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// withMembersAt runs a test on a leader whose member list reports the version that the test stores.
func withMembersAt(t *testing.T, version int64, test func(t *testing.T, c *fakeRaft, members *atomic.Int64)) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.peers.version = new(atomic.Int64)
		c.peers.version.Store(version)
		c.log = nil
		c.restart()
		c.elect()
		test(t, c, c.peers.version)
	})
}

// versionOf returns the version of an entry, which is its first byte.
func versionOf(e *fakeEntry) int { return int(e.data[0]) }

func TestLeaderSwitchesToANewVersionWithoutTraffic(t *testing.T) {
	withMembersAt(t, fsm.NewestVersion, func(t *testing.T, c *fakeRaft, members *atomic.Int64) {
		c.hold()
		members.Store(fsm.NewestVersion + 1)
		time.Sleep(2 * activeTickInterval)
		entry := c.next()
		if got, want := versionOf(entry), fsm.NewestVersion+1; got != want {
			t.Errorf("got version %d, want %d", got, want)
		}

		// The state machine does not implement that version, so the entry must not commit.
		members.Store(fsm.NewestVersion)
		c.lose(entry)
		c.release()
	})
}

func TestEntryVersionNeverDecreases(t *testing.T) {
	withMembersAt(t, fsm.NewestVersion, func(t *testing.T, c *fakeRaft, members *atomic.Int64) {
		c.hold()
		members.Store(fsm.OldestVersion - 1)
		replies := c.send(semaphore.Inspect{Key: "k"})
		if got, want := versionOf(c.next()), fsm.NewestVersion; got != want {
			t.Fatalf("got version %d, want %d", got, want)
		}
		c.release()
		<-replies
	})
}

func TestResetsAndTemplatesApplyOnceAllMembersAreUpgraded(t *testing.T) {
	withMembersAt(t, fsm.VersionReset-1, func(t *testing.T, c *fakeRaft, members *atomic.Int64) {
		c.capacity(1)
		requests := []semaphore.Request{
			semaphore.Resize{Key: "k", Reset: true},
			semaphore.Pause{Key: "new", Duration: time.Hour, Template: &semaphore.Template{Capacity: semaphore.SomeInt(1)}},
			semaphore.Inspect{Key: "k"},
		}

		replies := c.node.Do(requests)
		if !errors.Is(replies[0].Err, errNeedsUpgrade) || replies[2].Value.(*semaphore.Info).CapacitySource != semaphore.CapacityFromOperator {
			t.Errorf("with an old member: got %+v", replies)
		}
		wantCode(t, "a template with an old member", replies[1].Err, semaphore.CodeNoSem)

		members.Store(fsm.VersionReset)
		time.Sleep(2 * activeTickInterval)
		replies = c.node.Do(requests)
		if replies[1].Err != nil || replies[2].Value.(*semaphore.Info).CapacitySource != semaphore.CapacityFromClients {
			t.Errorf("after the upgrade: got %+v", replies)
		}
	})
}

func TestOnlyGroupsApplyBeforeANodeHasCaughtUp(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		log := c.log
		c.log = nil
		c.restart()
		release := semaphore.Release{Key: "k", Holder: "a", OnlyGroups: "acme "}

		wantCode(t, "without a leader", (<-c.send(release))[0].Err, semaphore.CodeDown)

		replies := c.send(release)
		for _, e := range log {
			c.node.stateMachine.Apply(&raft.Log{Data: e.data, Term: e.term})
		}
		c.elect()
		if got := (<-replies)[0]; got.Value != semaphore.Number(0) {
			t.Errorf("got %+v, want 0", got)
		}
	})
}

func TestResetAppliesBeforeANodeHasCaughtUp(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		log := c.log
		c.log = nil
		c.restart()
		reset := semaphore.Resize{Key: "k", Reset: true}

		wantCode(t, "without a leader", (<-c.send(reset))[0].Err, semaphore.CodeDown)

		replies := c.send(reset)
		for _, e := range log {
			c.node.stateMachine.Apply(&raft.Log{Data: e.data, Term: e.term})
		}
		c.elect()
		if got := (<-replies)[0]; got.Err != nil {
			t.Errorf("got %v", got.Err)
		}
	})
}
