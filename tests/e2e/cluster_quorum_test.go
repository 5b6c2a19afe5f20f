package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	// maxReplyDelay is how long after its timeout a request may get its reply.
	maxReplyDelay = time.Second
	// slowMachineDelay is an allowance for a busy machine.
	slowMachineDelay = 4 * time.Second
)

// pending is a request that has been sent.
type pending struct {
	*resptest.Client
	request string
	began   time.Time
	timeout time.Duration // WAIT or --hold
}

// send sends a request on a new connection.
func send(n *testserver.Node, timeout time.Duration, args ...any) pending {
	p := pending{n.Dial(), fmt.Sprint(args...), time.Now(), timeout}
	p.MustSend(args...)
	return p
}

// awaitReply reads the reply, which must arrive shortly after the request's timeout.
func (p pending) awaitReply() any {
	p.Helper()
	got := p.MustReceive()
	if took := time.Since(p.began); took < p.timeout || took > p.timeout+maxReplyDelay+slowMachineDelay {
		p.Errorf("%s: answered %v after %v, want %v to %v", p.request, got, took, p.timeout, p.timeout+maxReplyDelay)
	}
	return got
}

// wantError is like awaitReply for an error with one of these codes.
func (p pending) wantError(codes ...string) {
	p.Helper()
	got := p.awaitReply()
	if refused, ok := got.(resptest.Error); !ok || !slices.Contains(codes, refused.Code()) {
		p.Errorf("%s: got %v, want an error of %v", p.request, got, codes)
	}
}

// A waiter with a long WAIT must survive the outage and get its permit afterwards.
func TestClusterNodeWithoutQuorumRepliesInTime(t *testing.T) {
	for name, survivor := range map[string]func(cluster *testserver.Cluster) *testserver.Node{
		"leader":   func(cluster *testserver.Cluster) *testserver.Node { return cluster.Leader() },
		"follower": func(cluster *testserver.Cluster) *testserver.Node { return cluster.Followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const hold = 2 * time.Second
			cluster := testserver.StartCluster(t, 3, "--hold", hold.String())
			testWithoutQuorum(t, cluster, survivor(cluster), hold)
		})
	}
}

func testWithoutQuorum(t *testing.T, cluster *testserver.Cluster, survivor *testserver.Node, hold time.Duration) {
	const short, long = time.Second, 10 * time.Minute
	c := survivor.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1)
	held := c.Acquire("pool", "HOLDER", "a", "LEASE", long.Milliseconds())
	longWait := send(survivor, long, "SEM.ACQUIRE", "pool", "HOLDER", "long", "WAIT", long.Milliseconds())
	c.AwaitWaiters("pool", 1)
	shortWait := send(survivor, short, "SEM.ACQUIRE", "pool", "HOLDER", "short", "WAIT", short.Milliseconds())
	killed := cluster.Without(survivor)
	killed.Kill()
	survivor.AwaitRaft("no leader", func(s testserver.RaftStatus) bool { return s.Leader == "" })

	all := []pending{send(survivor, short, "SEM.ACQUIRE", "pool", "HOLDER", "c", "WAIT", short.Milliseconds())}
	for _, args := range [][]any{
		{"SEM.ACQUIRE", "pool", "HOLDER", "b"}, {"SEM.ACQUIRE", "pool", "WAIT", long.Milliseconds()},
		{"SEM.ACQUIRE", "new", "CAPACITY", 1}, {"SEM.RENEW", "pool", "a"}, {"SEM.RELEASE", "pool", "b"},
		{"SEM.CHECK", "pool", "a", held.Token}, {"SEM.CREATE", "other", 1}, {"SEM.CANCEL", "pool", "b"}, {"SEM.RESIZE", "pool", 1},
		{"SEM.RECONCILE", "pool"}, {"SEM.DELETE", "other"}, {"SEM.INFO", "pool"}, {"SEM.HOLDERS", "pool"}, {"SEM.WAITERS", "pool"}, {"SEM.SCAN", 0},
	} {
		all = append(all, send(survivor, hold, args...))
	}
	if got := shortWait.awaitReply(); got != nil { // nil if it timed out before the quorum was lost
		if e, ok := got.(resptest.Error); !ok || e.Code() != "UNCERTAIN" {
			t.Errorf("%s: got %v, want UNCERTAIN", shortWait.request, got)
		}
	}
	for _, p := range all {
		p.wantError("CLUSTERDOWN")
	}
	c.Want("PONG", "PING")

	killed[0].Start()
	c.Want(1, "SEM.CHECK", "pool", "a", held.Token)
	c.Want(1, "SEM.RELEASE", "pool", "a", "TOKEN", held.Token)
	if first := longWait.Granted(); first.Token <= held.Token {
		t.Errorf("got token %d after %d, want a larger one", first.Token, held.Token)
	}
	c.AwaitQueue("pool") // requests that got UNCERTAIN have left the queue
}
