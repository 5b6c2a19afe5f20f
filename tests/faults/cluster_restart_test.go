package faults

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestStateSurvivesFullClusterCrash(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	const holders, lease = 30, 2 * time.Minute
	cluster.Nodes[0].Dial().Want("OK", "SEM.CREATE", "pool", holders)
	type timedGrant struct {
		resptest.Grant
		since time.Time
	}
	var kept, released []timedGrant
	for i := range holders {
		c := cluster.Nodes[i%3].Dial()
		g := timedGrant{since: time.Now()}
		g.Grant = c.Acquire("pool", "HOLDER", fmt.Sprint("h", i), "LEASE", lease.Milliseconds())
		if i%3 == 2 {
			c.Want(1, "SEM.RELEASE", "pool", g.Holder)
			released = append(released, g)
			continue
		}
		kept = append(kept, g)
	}

	cluster.Kill()
	cluster.Start()

	for i, g := range kept {
		c := cluster.Nodes[i%3].Dial()
		c.Want(1, "SEM.CHECK", "pool", g.Holder, g.Token)
		got := c.Acquire("pool", "HOLDER", g.Holder)
		if got.Token != g.Token || got.Slot != g.Slot || !got.Replayed {
			t.Errorf("got %+v, want %+v again", got, g.Grant)
		}
		// Allow 1% for clock drift and a millisecond for rounding.
		lower, left := lease-lease/100-time.Since(g.since)-time.Millisecond, time.Duration(got.Leased)*time.Millisecond
		if left < lower || left > lease {
			t.Errorf("%s: lease has %v left, want %v to %v", g.Holder, left, lower, lease)
		}
	}
	c := cluster.Nodes[0].Dial()
	for _, g := range released {
		c.Want(0, "SEM.CHECK", "pool", g.Holder, g.Token)
	}
	if got := resptest.Numbers(c.MustDo("SEM.INFO", "pool")); got["in_use"] != int64(len(kept)) || got["last_token"] < released[len(released)-1].Token {
		t.Errorf("got %v, want %d in use and a last token of at least %d", got, len(kept), released[len(released)-1].Token)
	}
	if last := c.Acquire("pool", "HOLDER", "after"); last.Token <= released[len(released)-1].Token {
		t.Errorf("token after the restart: got %d, want more than %d", last.Token, released[len(released)-1].Token)
	}
}

// A single retry on another node hides a rolling restart from a client.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	cluster.Nodes[0].Dial().Want("OK", "SEM.CREATE", "pool", 100)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var sent, retried atomic.Int64
	for i := range 6 {
		r := &retrier{addrs: cluster.Addrs(), node: i % 3, sent: &sent, retried: &retried}
		wg.Go(func() {
			if err := r.run(ctx, fmt.Sprint("w", i)); err != nil {
				t.Error(err)
			}
		})
	}

	for i, n := range cluster.Nodes {
		n.Restart()
		n.Dial().Acquire("pool", "HOLDER", fmt.Sprint("back", i))
		// Let the clients make progress before the next restart.
		enough := sent.Load() + 50
		testutil.Await(t, func() error {
			if got := sent.Load(); got < enough && !t.Failed() {
				return fmt.Errorf("%d requests, want %d", got, enough)
			}
			return nil
		})
	}

	cancel()
	wg.Wait()
	t.Logf("%d requests, %d retried", sent.Load(), retried.Load())
}

// An operator stops the next node as soon as /readyz passes. Nothing commits then until the returning node has the whole
// log, which takes several seconds over this slow link.
func TestReturningNodeIsNotReadyUntilItHasCaughtUp(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3, "--election-timeout", "2s")
	leader := cluster.Leader()
	followers := cluster.Without(leader)
	returning, next := followers[0], followers[1]
	c := leader.Dial()
	held := c.Acquire("pool", "CAPACITY", 3, "HOLDER", "a", "LEASE", 600_000)

	returning.Stop()
	for range 3000 {
		c.Want(1, "SEM.CHECK", "pool", "a", held.Token) // one entry each
	}
	missed := leader.MustRaft().Applied
	cluster.Network.Set(netfault.Rule{Delay: 30 * time.Millisecond, Rate: 150_000}, netfault.All(3)...)
	returning.Launch()

	// While it is behind, the node says so, and still serves its clients.
	testutil.Await(t, func() error {
		err := returning.Readyz()
		if err == nil {
			t.Fatalf("/readyz has passed without a report of the lag, at entry %d of %d", returning.MustRaft().Applied, missed)
		}
		if strings.Contains(err.Error(), "log entries behind the leader") {
			return nil
		}
		return err
	})
	metrics, err := returning.Get("/metrics")
	noError(t, err)
	for _, want := range []string{"\nsemserver_ready 0\n", `{semaphore="pool"}`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	client := returning.Dial()
	client.Want("PONG", "SEM.PING")
	client.Acquire("pool", "HOLDER", "b", "LEASE", 600_000)
	noError(t, leader.Readyz())

	testutil.Await(t, returning.Readyz)
	if got := returning.MustRaft().Applied; got < missed {
		t.Fatalf("/readyz passes at entry %d of %d", got, missed)
	}
	next.Stop()
	c.Acquire("pool", "HOLDER", "c")
	noError(t, returning.Readyz())
}

// retrier is a client that retries each request once, on the next node.
type retrier struct {
	addrs         []string
	node          int
	conn          *resptest.Conn
	sent, retried *atomic.Int64
}

func (r *retrier) run(ctx context.Context, name string) error {
	defer r.disconnect()
	for n := 0; ctx.Err() == nil; n++ {
		holder := fmt.Sprint(name, ".", n)
		reply, err := r.do("SEM.ACQUIRE", "pool", "HOLDER", holder, "WAIT", 5000)
		if err != nil {
			return err
		}
		g, err := resptest.AsGrant(reply)
		if err != nil {
			return err
		}
		if reply, err = r.do("SEM.RENEW", "pool", holder, "LEASE", 20_000, "TOKEN", g.Token); err != nil || reply != int64(20_000) {
			return fmt.Errorf("renew: got %v, %w, want the lease", reply, err)
		}
		if reply, err = r.do("SEM.RELEASE", "pool", holder, "TOKEN", g.Token); err != nil || reply != int64(1) && reply != int64(0) {
			return fmt.Errorf("release: got %v, %w, want 1, or 0 after a retry", reply, err)
		}
	}
	return nil
}

// do sends a request and retries it once if it fails.
func (r *retrier) do(args ...any) (any, error) {
	r.sent.Add(1)
	reply, first := r.once(args...)
	if first == nil {
		return reply, nil
	}
	r.retried.Add(1)
	r.disconnect()
	r.node = (r.node + 1) % len(r.addrs)
	reply, err := r.once(args...)
	if err != nil {
		return nil, fmt.Errorf("%v: %w; retry on node %d: %w", args, first, r.node+1, err)
	}
	return reply, nil
}

func (r *retrier) once(args ...any) (any, error) {
	if r.conn == nil {
		conn, err := resptest.Dial(r.addrs[r.node])
		if err != nil {
			return nil, err
		}
		r.conn = conn
	}
	reply, err := r.conn.Do(args...)
	if replyErr, ok := reply.(resptest.Error); ok && err == nil {
		return nil, replyErr
	}
	return reply, err
}

func (r *retrier) disconnect() {
	if r.conn != nil {
		r.conn.Close()
		r.conn = nil
	}
}

func TestFiveNodesTolerateTwoFailures(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 5)
	first := cluster.Leader()
	c := cluster.Without(first)[3].Dial()
	c.Want("OK", "SEM.CREATE", "lock", 2)
	a := c.Acquire("lock", "HOLDER", "a", "LEASE", 60_000)
	first.Kill()
	cluster.Without(first)[0].Kill()
	b := c.Acquire("lock", "HOLDER", "b", "LEASE", 60_000)
	if b.Token <= a.Token || b.Slot == a.Slot {
		t.Errorf("got %+v after %+v, want a larger token and another slot", b, a)
	}
	c.Want(1, "SEM.CHECK", "lock", "a", a.Token)
	cluster.Start()
	first.Dial().Want(1, "SEM.CHECK", "lock", "b", b.Token)
}

// A partitioned leader appends entries that never commit, and truncates them when it rejoins. The truncation
// noError not prevent a restart.
func TestRestartAfterLogTruncation(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	old := cluster.Leader()
	term := old.MustRaft().Term
	c, oldClient := cluster.Without(old)[0].Dial(), old.Dial()
	c.Want("OK", "SEM.CREATE", "lock", 2)

	cluster.Partition(netfault.Rule{Hold: true}, old)
	oldClient.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "uncommitted")
	cluster.LeaderAfter(term)
	g := c.Acquire("lock", "HOLDER", "a", "LEASE", 60_000)
	cluster.Network.Heal()
	old.AwaitRaft("a follower", func(s testserver.RaftStatus) bool { return s.Role == "follower" })
	old.AwaitCatchUp(cluster.Without(old)[0])

	old.Kill()
	old.Start()
	old.Dial().Want(1, "SEM.CHECK", "lock", "a", g.Token)
}
