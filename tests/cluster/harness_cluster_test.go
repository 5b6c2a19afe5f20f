package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// testCluster is a cluster of server processes. Its methods identify a node by its index in members.
type testCluster struct {
	*testing.T
	members []*member
}

// member is a node's configuration, which outlives its processes.
type member struct {
	addr, peer, data string
	flags            []string
	node             *node.Node // the latest process, or nil
}

// startCluster starts three nodes and waits until all are voters. They are killed when the test ends.
func startCluster(t *testing.T, flags ...string) *testCluster {
	t.Helper()
	return startClusterWith(t, func(*member) []string { return flags })
}

// startClusterWith starts three nodes with individual flags.
func startClusterWith(t *testing.T, flags func(m *member) []string) *testCluster {
	t.Helper()
	s := launchCluster(t, 3, flags)
	s.awaitMembers(3)
	return s
}

// launchCluster starts size nodes and waits until each has logged "ready".
func launchCluster(t *testing.T, size int, flags func(m *member) []string) *testCluster {
	t.Helper()
	s := &testCluster{T: t}
	t.TempDir() // registers the removal of all directories, which must run after close
	t.Cleanup(s.close)
	for range size {
		s.addMember()
	}
	for i, m := range s.members {
		m.flags = append(m.flags, "--bootstrap-expect", fmt.Sprint(size), "--join", s.peers())
		m.flags = append(m.flags, flags(m)...)
		s.launch(i)
	}
	for i := range s.members {
		s.awaitReady(i)
	}
	return s
}

// addMember configures a node without starting it, and returns its index. Each node has its own IP address, so that an
// outgoing connection cannot take its port while it is down.
func (s *testCluster) addMember(flags ...string) int {
	s.Helper()
	i := len(s.members)
	m := &member{data: filepath.Join(s.TempDir(), "data"), flags: append([]string{"--node-id", fmt.Sprint("n", i)}, flags...)}
	for _, addr := range []*string{&m.addr, &m.peer} {
		var err error
		if *addr, err = node.FreeAddrOn(fmt.Sprintf("127.0.5.%d", i+1)); err != nil {
			s.Fatal(err)
		}
	}
	s.members = append(s.members, m)
	return i
}

// peers returns the value for --join.
func (s *testCluster) peers() string {
	var all []string
	for _, m := range s.members {
		all = append(all, m.peer)
	}
	return strings.Join(all, ",")
}

// launch starts a node without waiting for it to be ready.
func (s *testCluster) launch(i int, flags ...string) {
	s.Helper()
	m := s.members[i]
	n, err := node.Launch(binary, m.addr, m.data, append(append([]string{"--peer-listen", m.peer}, m.flags...), flags...)...)
	if err != nil {
		s.Fatal(err)
	}
	m.node = n
}

func (s *testCluster) awaitReady(i int) {
	s.Helper()
	if err := s.members[i].node.Ready(); err != nil {
		s.Fatal(err)
	}
}

func (s *testCluster) start(i int, flags ...string) {
	s.Helper()
	s.launch(i, flags...)
	s.awaitReady(i)
}

func (s *testCluster) kill(i int) {
	s.Helper()
	kill(s.T, s.members[i].node)
}

// wipe deletes the data directory of a stopped node.
func (s *testCluster) wipe(i int) {
	s.Helper()
	if err := os.RemoveAll(s.members[i].data); err != nil {
		s.Fatal(err)
	}
}

// close kills all nodes, and prints their logs if the test has failed.
func (s *testCluster) close() {
	for i, m := range s.members {
		if m.node == nil {
			continue
		}
		kill(s.T, m.node)
		if s.Failed() {
			s.Logf("--- log of node %d\n%s", i, m.node.Log())
		}
	}
}

func (s *testCluster) dial(i int) *client {
	s.Helper()
	return dial(s.T, s.members[i].node)
}

func (s *testCluster) running() []int {
	var all []int
	for i, m := range s.members {
		if m.node == nil {
			continue
		}
		select {
		case <-m.node.Exited():
		default:
			all = append(all, i)
		}
	}
	return all
}

// awaitFailure waits until a node exits with an error status, and returns its log.
func (s *testCluster) awaitFailure(i int) string {
	s.Helper()
	testutil.Await(s.T, func() error {
		for _, running := range s.running() {
			if running == i {
				return fmt.Errorf("node %d is still running", i)
			}
		}
		return nil
	})
	n := s.members[i].node
	if err := n.Stop(); err == nil {
		s.Errorf("node %d exited with status 0, want a failure", i)
	}
	return n.Log()
}

// list returns a node's reply to SEM.NODE LIST.
func (s *testCluster) list(i int) ([]map[string]string, error) {
	c, err := resptest.Dial(s.members[i].addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	reply, err := c.Do("SEM.NODE", "LIST")
	if err != nil {
		return nil, err
	}
	nodes, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("SEM.NODE LIST at node %d: %v", i, reply)
	}
	var all []map[string]string
	for _, n := range nodes {
		flat, _ := n.([]any)
		fields := map[string]string{}
		for j := 0; j+1 < len(flat); j += 2 {
			fields[fmt.Sprint(flat[j])] = fmt.Sprint(flat[j+1])
		}
		all = append(all, fields)
	}
	return all, nil
}

// awaitMembers waits until every running node lists this many reachable voters, including one leader.
func (s *testCluster) awaitMembers(members int) {
	s.Helper()
	testutil.Await(s.T, func() error {
		for _, i := range s.running() {
			all, err := s.list(i)
			if err != nil {
				return err
			}
			leaders := 0
			for _, m := range all {
				if m["role"] == "leader" {
					leaders++
				}
				if m["role"] == "unreachable" || m["voter"] != "1" || m["client_address"] == "" {
					leaders = -1
					break
				}
			}
			if len(all) != members || leaders != 1 {
				return fmt.Errorf("node %d lists %v, want %d reachable voters and a leader", i, all, members)
			}
		}
		return nil
	})
}

// self returns a node's own row of SEM.NODE LIST.
func (s *testCluster) self(i int) (map[string]string, error) {
	all, err := s.list(i)
	if err != nil {
		return nil, err
	}
	for _, m := range all {
		if m["self"] == "1" {
			return m, nil
		}
	}
	return nil, fmt.Errorf("node %d does not list itself: %v", i, all)
}

// leader waits for a leader and returns it.
func (s *testCluster) leader() int {
	s.Helper()
	leader := -1
	testutil.Await(s.T, func() error {
		for _, i := range s.running() {
			self, err := s.self(i)
			if err != nil {
				return err
			}
			if self["role"] == "leader" {
				leader = i
				return nil
			}
		}
		return fmt.Errorf("no leader")
	})
	return leader
}

// followers returns the running nodes except the leader.
func (s *testCluster) followers() []int {
	s.Helper()
	leader := s.leader()
	var all []int
	for _, i := range s.running() {
		if i != leader {
			all = append(all, i)
		}
	}
	return all
}
