package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

// raftInfo returns the Raft section of a node's INFO.
func (s *testCluster) raftInfo(i int) map[string]string {
	s.Helper()
	fields := map[string]string{}
	for line := range strings.Lines(fmt.Sprint(s.dial(i).MustDo("INFO", "raft"))) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

func (s *testCluster) clusterID(i int) string { return s.raftInfo(i)["raft_cluster_id"] }

// awaitApplied waits until node i has caught up with another node.
func (s *testCluster) awaitApplied(i, of int) {
	s.Helper()
	index := func(i int) (n int64) {
		if _, err := fmt.Sscan(s.raftInfo(i)["raft_applied_index"], &n); err != nil {
			s.Fatal(err)
		}
		return n
	}
	want := index(of)
	testutil.Await(s.T, func() error {
		if got := index(i); got < want {
			return fmt.Errorf("node %d has applied %d entries, want %d", i, got, want)
		}
		return nil
	})
}

// The new cluster keeps the grants in the backup, and its tokens exceed all tokens of the old one.
func TestRestoreStartsANewCluster(t *testing.T) {
	t.Parallel()
	old := startCluster(t)
	writer := old.followers()[0]
	c := old.dial(writer)
	c.Want("OK", "SEM.CREATE", "pool", 2, "MAXHOLD", 3_600_000)
	held := c.Acquire("pool", "HOLDER", "held", "LEASE", 600_000)
	c.Acquire("pool", "HOLDER", "released later", "LEASE", 600_000)
	old.awaitApplied(writer, old.leader())
	backup := fmt.Sprint(c.MustDo("SEM.NODE", "SNAPSHOT"))
	c.Want(1, "SEM.RELEASE", "pool", "released later")
	after := c.Acquire("pool", "HOLDER", "forgotten")

	s := &testCluster{T: t}
	t.Cleanup(s.close)
	s.start(s.addMember(), "--restore", backup)
	c = s.dial(0)
	if err := c.CheckUsage("pool", 2, 0, 0); err != nil {
		t.Error(err)
	}
	again := c.Acquire("pool", "HOLDER", "held")
	if again.Token != held.Token || again.Slot != held.Slot || !again.Replayed {
		t.Errorf("got %+v, want %+v again", again, held)
	}
	c.Want(1, "SEM.RELEASE", "pool", "released later")
	if g := c.Acquire("pool", "HOLDER", "new"); g.Token <= after.Token {
		t.Errorf("got token %d, want more than %d, the last of the old cluster", g.Token, after.Token)
	}

	for range 2 {
		s.start(s.addMember("--join", s.members[0].peer))
	}
	s.awaitMembers(3)
	for _, i := range s.running() {
		s.dial(i).Want(1, "SEM.CHECK", "pool", "held", held.Token)
	}
	if a, b := s.clusterID(0), old.clusterID(0); a == b {
		t.Errorf("got cluster %s twice, want another", a)
	}
	old.dial(0).Want(1, "SEM.CHECK", "pool", "forgotten", after.Token)
}

func TestRecoverSingleAfterQuorumLoss(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	c := s.dial(0)
	c.Want("OK", "SEM.CREATE", "pool", 2)
	held := c.Acquire("pool", "HOLDER", "held", "LEASE", 600_000)
	survivor := s.followers()[0]
	s.awaitApplied(survivor, s.leader())
	before := s.clusterID(survivor)
	lost := slices.DeleteFunc(s.running(), func(i int) bool { return i == survivor })
	for _, i := range lost {
		s.kill(i)
	}
	stop(t, s.members[survivor].node)

	s.members[survivor].flags = []string{"--node-id", "survivor", "--recover-single"}
	s.start(survivor)
	c = s.dial(survivor)
	again := c.Acquire("pool", "HOLDER", "held")
	if again.Token != held.Token || !again.Replayed {
		t.Errorf("got %+v, want %+v again", again, held)
	}
	if g := c.Acquire("pool", "HOLDER", "new"); g.Token <= held.Token {
		t.Errorf("got token %d, want more than %d", g.Token, held.Token)
	}
	if now := s.clusterID(survivor); now == before {
		t.Errorf("got cluster %s as before, want another", now)
	}

	s.launch(lost[0]) // a lost node returns with its old data
	testutil.Await(t, func() error {
		if log := s.members[lost[0]].node.Log(); len(warnings(log, before)) == 0 {
			return fmt.Errorf("got the log\n%s\nwant a warning about another cluster", log)
		}
		return nil
	})
	s.kill(lost[0])
	s.awaitMembers(1)
	for _, i := range lost {
		s.wipe(i)
		s.members[i].flags = []string{"--node-id", fmt.Sprint("n", i), "--join", s.members[survivor].peer}
		s.start(i)
	}
	s.awaitMembers(3)
	s.dial(lost[0]).Want(1, "SEM.CHECK", "pool", "held", held.Token)
}
