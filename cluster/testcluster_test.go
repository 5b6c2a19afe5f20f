package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// testTimeout limits the wait for something that must happen.
const testTimeout = testutil.Timeout

// testCluster runs nodes named a, b, … with real directories and sockets.
//
// The nodes have a short election timeout, and share Go's scheduler with all parallel tests. So a test that keeps many
// goroutines busy must not be parallel: on a slow machine, it would delay the heartbeats until no leader lasts.
type testCluster struct {
	t     *testing.T
	cfg   map[string]Config
	nodes map[string]*Node
	logs  map[string]*testutil.LogBuffer
	fatal map[string]chan error
}

// newTestCluster configures nodes that join each other. It starts none.
func newTestCluster(t *testing.T, size, expect int) *testCluster {
	t.Helper()
	f := &testCluster{
		t: t, cfg: map[string]Config{}, nodes: map[string]*Node{},
		logs: map[string]*testutil.LogBuffer{}, fatal: map[string]chan error{},
	}
	t.TempDir() // the first of a test removes them all, and must be registered before stopAll
	t.Cleanup(f.stopAll)
	for i := range size {
		f.prepare(string(rune('a'+i)), expect)
	}
	return f
}

// prepare configures another node.
func (f *testCluster) prepare(name string, expect int) {
	f.t.Helper()
	cfg := testConfig(f.t.TempDir())
	cfg.Label = "node-" + name
	cfg.PeerListen = freeAddress(f.t)
	cfg.BootstrapExpect = expect
	cfg.ElectionTimeout = 150 * time.Millisecond
	f.cfg[name] = cfg
	var all []string
	for _, c := range f.cfg {
		all = append(all, c.PeerListen)
	}
	for other, c := range f.cfg {
		c.Join = slices.Sorted(slices.Values(all))
		f.cfg[other] = c
	}
}

// freeAddress returns a free port on a random loopback address, so that parallel tests do not collide.
func freeAddress(t *testing.T) string {
	t.Helper()
	ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(250), 1+rand.IntN(250))
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// edit changes the configuration of a stopped node.
func (f *testCluster) edit(name string, by func(*Config)) {
	c := f.cfg[name]
	by(&c)
	f.cfg[name] = c
}

// open starts a node and returns the error from Open.
func (f *testCluster) open(name string) error {
	cfg := f.cfg[name]
	if f.logs[name] == nil {
		f.logs[name] = &testutil.LogBuffer{}
	}
	fatal := make(chan error, 1)
	f.fatal[name] = fatal
	cfg.Fatal = func(err error) { fatal <- err }
	cfg.Logger = slog.New(slog.NewTextHandler(f.logs[name], nil))
	cfg.Metrics = NewMetrics(prometheus.NewRegistry())
	n, err := Open(cfg)
	if err == nil {
		f.nodes[name] = n
	}
	return err
}

func (f *testCluster) start(names ...string) {
	f.t.Helper()
	for _, name := range names {
		if err := f.open(name); err != nil {
			f.t.Fatalf("open %s: %v", name, err)
		}
	}
}

func (f *testCluster) stop(names ...string) {
	f.t.Helper()
	for _, name := range names {
		n := f.nodes[name]
		delete(f.nodes, name)
		if err := n.Close(); err != nil {
			f.t.Errorf("close %s: %v", name, err)
		}
	}
}

func (f *testCluster) stopAll() {
	for name := range f.nodes {
		f.stop(name)
	}
	if f.t.Failed() {
		for name, j := range f.logs {
			f.t.Logf("%s said:\n%s", name, j)
		}
	}
}

// wipe gives a stopped node an empty directory.
func (f *testCluster) wipe(name string) { f.edit(name, func(c *Config) { c.DataDir = f.t.TempDir() }) }

// eventually polls a condition, which returns the reason why it is not met yet.
func (f *testCluster) eventually(missing func() string) {
	f.t.Helper()
	testutil.Await(f.t, func() error {
		if what := missing(); what != "" {
			return errors.New(what)
		}
		return nil
	})
}

// members is the membership as a running node sees it: letters of voters, and in brackets of others.
func (f *testCluster) members(name string) string {
	n, runs := f.nodes[name]
	if !runs {
		return ""
	}
	var voters, others []string
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		letter := f.letter(string(s.ID))
		if s.Suffrage == raft.Voter {
			voters = append(voters, letter)
			continue
		}
		others = append(others, letter)
	}
	slices.Sort(voters)
	slices.Sort(others)
	all := strings.Join(voters, "")
	if len(others) > 0 {
		all += "(" + strings.Join(others, "") + ")"
	}
	return all
}

// letter returns the name of the running node with this ID, or "?".
func (f *testCluster) letter(id string) string {
	for name, n := range f.nodes {
		if n.id == id {
			return name
		}
	}
	return "?"
}

// wantMembers waits until all running nodes agree on the membership and on a leader.
func (f *testCluster) wantMembers(want string) {
	f.t.Helper()
	f.eventually(func() string {
		for name := range f.nodes {
			if got := f.members(name); got != want {
				return fmt.Sprintf("%s sees the members %q, want %q", name, got, want)
			}
		}
		if f.leader() == "" {
			return "there is no leader"
		}
		return ""
	})
}

// leader returns the running node that is the leader and is ready.
func (f *testCluster) leader() string {
	for name, n := range f.nodes {
		if n.proposer.isLeader() {
			return name
		}
	}
	return ""
}

// leading waits for a leader.
func (f *testCluster) leading() *Node {
	f.t.Helper()
	var name string
	f.eventually(func() string {
		if name = f.leader(); name == "" {
			return "there is no leader"
		}
		return ""
	})
	return f.nodes[name]
}

// wantLogged waits until a node has logged something.
func (f *testCluster) wantLogged(name, text string) {
	f.t.Helper()
	f.eventually(func() string {
		if !strings.Contains(f.logs[name].String(), text) {
			return fmt.Sprintf("%s did not say %q", name, text)
		}
		return ""
	})
}

// wantUnready waits until a node reports that it is not ready for the given reason.
func (f *testCluster) wantUnready(name, text string) {
	f.t.Helper()
	f.eventually(func() string {
		if err := f.nodes[name].Ready(); err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Sprintf("%s: got %v, want %q", name, err, text)
		}
		return ""
	})
}

// wantFatal waits until a node fails with the given reason.
func (f *testCluster) wantFatal(name, text string) {
	f.t.Helper()
	select {
	case err := <-f.fatal[name]:
		if !strings.Contains(err.Error(), text) {
			f.t.Errorf("%s gave up because %q, want a reason that says %q", name, err, text)
		}
	case <-time.After(testTimeout):
		f.t.Fatalf("%s did not give up; want a reason that says %q", name, text)
	}
}

// acquire acquires a permit through the leader and returns its token.
func (f *testCluster) acquire(holder string) int64 {
	f.t.Helper()
	var token int64
	f.eventually(func() string {
		n := f.leading()
		reply := n.Do([]semaphore.Request{semaphore.Acquire{
			Key: "k", Holder: holder, Permits: 1, Lease: time.Hour, Create: true, Capacity: 1000,
		}})[0]
		if reply.Err != nil {
			return reply.Err.Error()
		}
		token = reply.Value.(*semaphore.Grant).Token
		return ""
	})
	return token
}

// clusters returns the cluster ids of all running nodes, each once.
func (f *testCluster) clusters() []string {
	var all []string
	for _, n := range f.nodes {
		all = append(all, n.store.Identity.Get().Cluster)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func formed(t *testing.T, names ...string) *testCluster {
	t.Helper()
	f := newTestCluster(t, len(names), len(names))
	f.start(names...)
	f.wantMembers(strings.Join(names, ""))
	return f
}

// other returns a node that does not lead.
func (f *testCluster) other() *Node {
	f.t.Helper()
	leader := f.leading()
	for _, n := range f.nodes {
		if n != leader {
			return n
		}
	}
	f.t.Fatal("there is only one node")
	return nil
}

// wantCode checks that an error has one of the given codes.
func wantCode(t *testing.T, what string, err error, codes ...semaphore.Code) semaphore.Code {
	t.Helper()
	var e *semaphore.Error
	if errors.As(err, &e) {
		for _, code := range codes {
			if e.Code == code {
				return code
			}
		}
	}
	t.Errorf("%s: got %v, want an error of %v", what, err, codes)
	return ""
}

// wantMembersOf is wantMembers for some of the nodes.
func (f *testCluster) wantMembersOf(want string, names ...string) {
	f.t.Helper()
	for _, name := range names {
		f.eventually(func() string {
			if got := f.members(name); got != want {
				return name + " sees the members " + got + ", want " + want
			}
			return ""
		})
	}
}
