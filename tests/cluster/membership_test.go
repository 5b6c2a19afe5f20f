package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

// ids returns the member IDs that a node lists.
func (s *testCluster) ids(i int) []string {
	s.Helper()
	all, err := s.list(i)
	if err != nil {
		s.Fatal(err)
	}
	var ids []string
	for _, m := range all {
		ids = append(ids, m["id"])
	}
	return ids
}

func (s *testCluster) id(i int) string {
	s.Helper()
	self, err := s.self(i)
	if err != nil {
		s.Fatal(err)
	}
	return self["id"]
}

func TestWipedNodeReplacesItsOldIdentity(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	lost := s.followers()[0]
	old := s.id(lost)
	c := s.dial(s.leader())
	c.Want("OK", "SEM.CREATE", "pool", 1)
	held := c.Acquire("pool", "HOLDER", "a", "LEASE", 600_000)

	s.kill(lost)
	s.wipe(lost)
	s.start(lost)
	s.awaitMembers(3)

	for _, i := range s.running() {
		if ids := s.ids(i); slices.Contains(ids, old) || !slices.Contains(ids, s.id(lost)) {
			t.Errorf("node %d: got members %v, want %s in place of %s", i, ids, s.id(lost), old)
		}
	}
	s.dial(lost).Want(1, "SEM.CHECK", "pool", "a", held.Token)
	for _, i := range s.followers() { // the new node and the leader must form a quorum
		if i != lost {
			s.kill(i)
		}
	}
	s.dial(lost).Want(1, "SEM.RELEASE", "pool", "a")
}

func TestRemovedNodeCannotRestart(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	dead := s.followers()[0]
	s.kill(dead)
	c := s.dial(s.followers()[0])
	c.Want(1, "SEM.NODE", "REMOVE", fmt.Sprint("n", dead))
	s.awaitMembers(2)
	c.Want(0, "SEM.NODE", "REMOVE", fmt.Sprint("n", dead))

	s.launch(dead)
	if log := s.awaitFailure(dead); !strings.Contains(log, "this node was removed from the cluster") {
		t.Errorf("got the log\n%s\nwant it to report the removal", log)
	}
	c.Want("OK", "SEM.CREATE", "pool", 1)

	s.wipe(dead)
	s.start(dead)
	s.awaitMembers(3)
}

// The waiters of the removed node keep their positions if they retry on another node.
func TestRemovedNodeShutsDownGracefully(t *testing.T) {
	for name, which := range map[string]func(s *testCluster) int{
		"leader":   func(s *testCluster) int { return s.leader() },
		"follower": func(s *testCluster) int { return s.followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startCluster(t, "--waiter-grace", "60s")
			removed := which(s)
			remaining := slices.DeleteFunc(s.running(), func(i int) bool { return i == removed })
			admin, first, second := s.dial(remaining[0]), s.dial(removed), s.dial(remaining[1])
			admin.Want("OK", "SEM.CREATE", "pool", 0)
			first.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000)
			admin.awaitQueue("pool", "first")
			second.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "second", "WAIT", 600_000)
			admin.awaitQueue("pool", "first", "second")

			admin.Want(1, "SEM.NODE", "REMOVE", fmt.Sprint("n", removed))

			first.WantError("SHUTDOWN")
			first = s.dial(remaining[1])
			first.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000)
			if log := s.awaitFailure(removed); !strings.Contains(log, "this node was removed from the cluster") {
				t.Errorf("got the log\n%s\nwant it to report the removal", log)
			}
			s.awaitMembers(2)
			admin.awaitQueue("pool", "first", "second")
			admin.awaitReconnects("pool")
			admin.Want("[1 1 0]", "SEM.RESIZE", "pool", 1)
			first.Granted()
		})
	}
}

// A promotion would raise the quorum without adding a vote.
func TestDeadNonVoterIsNotPromoted(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	leader := s.leader()
	s.kill(s.followers()[0]) // one more dead voter would break the quorum
	added := s.addMember("--join", s.peers())
	s.launch(added)
	label := fmt.Sprint("n", added)
	testutil.Await(t, func() error { return s.checkMember(leader, label, "voter", "0") })

	s.kill(added)

	testutil.Await(t, func() error { return s.checkMember(leader, label, "role", "unreachable") })
	if err := s.checkMember(leader, label, "voter", "0"); err != nil {
		t.Error(err)
	}
	s.dial(leader).Want("OK", "SEM.CREATE", "pool", 1)
	s.dial(leader).Want(1, "SEM.NODE", "REMOVE", label)
}

// checkMember checks one field of a node's reply to SEM.NODE LIST.
func (s *testCluster) checkMember(at int, label, field, want string) error {
	all, err := s.list(at)
	if err != nil {
		return err
	}
	for _, m := range all {
		if m["label"] == label && m[field] == want {
			return nil
		}
	}
	return fmt.Errorf("got %v, want the %s of %s to be %s", all, field, label, want)
}
