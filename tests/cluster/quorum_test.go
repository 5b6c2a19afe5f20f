package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/resptest"
)

const (
	// maxReplyDelay is how long after its timeout a request may get its reply.
	maxReplyDelay = time.Second
	// slowMachineDelay is an allowance for a busy machine.
	slowMachineDelay = 4 * time.Second
)

// pending is a request that has been sent.
type pending struct {
	*client
	request string
	began   time.Time
	timeout time.Duration // WAIT or --hold
}

// send sends a request on a new connection.
func (s *testCluster) send(i int, timeout time.Duration, args ...any) pending {
	s.Helper()
	p := pending{s.dial(i), fmt.Sprint(args...), time.Now(), timeout}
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
func TestNodeWithoutQuorumRepliesInTime(t *testing.T) {
	for name, survivor := range map[string]func(s *testCluster) int{
		"leader":   func(s *testCluster) int { return s.leader() },
		"follower": func(s *testCluster) int { return s.followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const hold = 2 * time.Second
			s := startCluster(t, "--hold", hold.String())
			s.testWithoutQuorum(survivor(s), hold)
		})
	}
}

func (s *testCluster) testWithoutQuorum(survivor int, hold time.Duration) {
	const short, long = time.Second, 10 * time.Minute
	c := s.dial(survivor)
	c.Want("OK", "SEM.CREATE", "pool", 1)
	held := c.Acquire("pool", "HOLDER", "a", "LEASE", long.Milliseconds())
	longWait := s.send(survivor, long, "SEM.ACQUIRE", "pool", "HOLDER", "long", "WAIT", long.Milliseconds())
	awaitWaiters(s.T, c, "pool", 1)
	shortWait := s.send(survivor, short, "SEM.ACQUIRE", "pool", "HOLDER", "short", "WAIT", short.Milliseconds())
	killed := slices.DeleteFunc(s.running(), func(i int) bool { return i == survivor })
	for _, i := range killed {
		s.kill(i)
	}
	s.awaitNoLeader(survivor)

	all := []pending{s.send(survivor, short, "SEM.ACQUIRE", "pool", "HOLDER", "c", "WAIT", short.Milliseconds())}
	for _, args := range [][]any{
		{"SEM.ACQUIRE", "pool", "HOLDER", "b"}, {"SEM.ACQUIRE", "pool", "WAIT", long.Milliseconds()},
		{"SEM.ACQUIRE", "new", "CAPACITY", 1}, {"SEM.RENEW", "pool", "a"}, {"SEM.RELEASE", "pool", "b"},
		{"SEM.CHECK", "pool", "a", held.Token}, {"SEM.CREATE", "other", 1}, {"SEM.CANCEL", "pool", "b"}, {"SEM.RESIZE", "pool", 1},
		{"SEM.RECONCILE", "pool"}, {"SEM.DELETE", "other"}, {"SEM.INFO", "pool"}, {"SEM.HOLDERS", "pool"}, {"SEM.WAITERS", "pool"}, {"SEM.SCAN", 0},
	} {
		all = append(all, s.send(survivor, hold, args...))
	}
	if got := shortWait.awaitReply(); got != nil { // nil if it timed out before the quorum was lost
		if e, ok := got.(resptest.Error); !ok || e.Code() != "UNCERTAIN" {
			s.Errorf("%s: got %v, want UNCERTAIN", shortWait.request, got)
		}
	}
	for _, p := range all {
		p.wantError("CLUSTERDOWN")
	}
	c.Want("PONG", "PING")

	s.start(killed[0])
	c.Want(1, "SEM.CHECK", "pool", "a", held.Token)
	c.Want(1, "SEM.RELEASE", "pool", "a", "TOKEN", held.Token)
	if first := longWait.Granted(); first.Token <= held.Token {
		s.Errorf("got token %d after %d, want a larger one", first.Token, held.Token)
	}
	c.awaitQueue("pool") // requests that got UNCERTAIN have left the queue
}

func (s *testCluster) awaitNoLeader(i int) {
	s.Helper()
	c := s.dial(i)
	testutil.Await(s.T, func() error {
		if text := fmt.Sprint(c.MustDo("INFO", "raft")); !strings.Contains(text, "raft_leader:\r\n") {
			return fmt.Errorf("node %d knows a leader: %s", i, text)
		}
		return nil
	})
}
