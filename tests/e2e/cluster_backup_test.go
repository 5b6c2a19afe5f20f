package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// connectThroughBalancer returns a client that knows only one address in front of all nodes.
func connectThroughBalancer(t *testing.T, cluster *testserver.Cluster) *client.Client {
	t.Helper()
	balancer := startRelay(t, cluster.Addrs()...)
	return newClient(t, client.Config{Addrs: []string{balancer.Addr}, RetryTimeout: testutil.Timeout})
}

// traffic keeps the semaphore "busy" contended. It fails the test if an acquire fails, or a token goes back.
type traffic struct {
	grants atomic.Int64
	stop   func()
}

func startTraffic(t *testing.T, c *client.Client) *traffic {
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	tr := &traffic{stop: func() {
		cancel()
		workers.Wait()
	}}
	t.Cleanup(tr.stop)

	for range 4 {
		workers.Go(func() {
			var last int64
			for ctx.Err() == nil {
				p, err := c.Acquire(ctx, "busy", client.Lease(2*time.Second))
				if err != nil && ctx.Err() == nil {
					t.Errorf("acquire: %v", err)
				}
				if err != nil {
					return
				}
				if p.Token() <= last {
					t.Errorf("got token %d after %d", p.Token(), last)
				}
				last = p.Token()
				tr.grants.Add(1)
				_ = p.Release() // the restore may have taken the permit
			}
		})
	}
	return tr
}

func (tr *traffic) awaitProgress(t *testing.T) {
	t.Helper()
	before := tr.grants.Load()
	testutil.Until(t, "more grants", func() bool { return tr.grants.Load() > before+10 })
}

// interruption calls a function when it is read, and has no data.
type interruption func()

func (f interruption) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestClusterTokensAheadOfTheClockRiseThroughARestore(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 1)
	node := cluster.Nodes[0]
	c := connectThroughBalancer(t, cluster)
	node.Dial().Want("OK", "SEM.CREATE", "pool", 3, "MINTOKEN", time.Now().Add(24*time.Hour).UnixMicro())
	var backup bytes.Buffer
	if _, err := admin.Backup(t.Context(), c, &backup); err != nil {
		t.Fatal(err)
	}

	var highest int64
	grantThree := func() {
		raw := node.Dial()
		for holder := range 3 {
			token := raw.Acquire("pool", "HOLDER", holder).Token
			if token <= highest {
				t.Fatalf("got token %d after %d", token, highest)
			}
			highest = token
		}
	}
	grantThree()
	if got := warnings(node.Log(), "far ahead of the clock"); len(got) != 1 {
		t.Errorf("got the warnings %q, want one about the tokens", got)
	}

	// The second restore must also exceed the tokens that followed the first.
	for range 2 {
		node.Kill()
		node.Wipe()
		node.Start()
		if _, err := admin.Restore(t.Context(), c, bytes.NewReader(backup.Bytes()), false); err != nil {
			t.Fatal(err)
		}
		grantThree()
	}
}

func TestClusterRestoreUnderLoadSurvivesALeaderCrash(t *testing.T) {
	t.Parallel()
	const holders = 3000 // enough for several chunks
	ctx := t.Context()
	cluster := testserver.StartCluster(t, 3)
	c := connectThroughBalancer(t, cluster)
	raw := cluster.Leader().Dial()
	raw.Want("OK", "SEM.CREATE", "busy", 1)
	raw.Want("OK", "SEM.CREATE", "lock", 1)
	raw.Want("OK", "SEM.CREATE", "many", holders)
	for i := range holders {
		raw.MustSend("SEM.ACQUIRE", "many", "HOLDER", i, "LEASE", 600_000)
	}
	saved := cluster.Leader().Dial().Acquire("kept", "CAPACITY", 1, "HOLDER", "h", "LEASE", 600_000)
	testutil.Await(t, func() error { return cluster.Leader().Dial().CheckUsage("many", holders, 0, 0) })
	load := startTraffic(t, c)
	load.awaitProgress(t)

	var backup bytes.Buffer
	if _, err := admin.Backup(ctx, c, &backup); err != nil {
		t.Fatal(err)
	}

	// After the backup, "lock" gets a holder and a waiter.
	replaced, err := c.Acquire(ctx, "lock", client.Lease(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	waited := make(chan error, 1)
	go func() {
		waited <- c.Do(ctx, "lock", func(_ context.Context, p *client.Permit) error {
			if p.Token() <= replaced.Token() {
				return fmt.Errorf("got token %d after %d", p.Token(), replaced.Token())
			}
			return nil
		})
	}()
	testutil.Await(t, func() error { return cluster.Leader().Dial().CheckUsage("lock", 1, 0, 1) })
	if _, err := admin.Restore(ctx, c, bytes.NewReader(backup.Bytes()), false); !errors.Is(err, client.ErrInUse) {
		t.Fatalf("got %v, want INUSE", err)
	}

	leader := cluster.Leader()
	firstHalf := bytes.NewReader(backup.Next(backup.Len() / 2))
	if _, err := admin.Restore(ctx, c, io.MultiReader(firstHalf, interruption(leader.Kill), &backup), true); err != nil {
		t.Fatal(err)
	}

	if err := <-waited; err != nil {
		t.Errorf("the waiter got %v, want the permit that the restore has freed", err)
	}
	if renewal, err := c.Renew(ctx, "lock", replaced.Holder(), replaced.Token(), 0); renewal.Lease != 0 || err != nil {
		t.Errorf("the replaced holder has renewed for %v (%v)", renewal.Lease, err)
	}
	load.awaitProgress(t)
	load.stop()

	// The former leader has missed the end of the restore.
	leader.Start()
	leader.AwaitCatchUp(cluster.Leader())

	cluster.Nodes.Kill()
	cluster.Start()
	raw = cluster.Leader().Dial()
	raw.Want(1, "SEM.CHECK", "kept", "h", saved.Token)
	raw.Want(0, "SEM.CHECK", "lock", replaced.Holder(), replaced.Token())
}

func TestClusterRecoverSingleAfterQuorumLoss(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	c := cluster.Nodes[0].Dial()
	c.Want("OK", "SEM.CREATE", "pool", 2)
	held := c.Acquire("pool", "HOLDER", "held", "LEASE", 600_000)
	survivor := cluster.Followers()[0]
	survivor.AwaitCatchUp(cluster.Leader())
	before := survivor.MustRaft().ClusterID
	lost := cluster.Without(survivor)
	lost.Kill()
	logged := regexp.MustCompile(`"recover_single":"(.+?)"`)
	testutil.Until(t, "the survivor logs the lost quorum", func() bool { return logged.MatchString(survivor.Log()) })
	survivor.Stop()

	survivor.Flags = append(survivor.Flags, "--recover-single", logged.FindStringSubmatch(survivor.Log())[1])
	survivor.Start()
	c = survivor.Dial()
	again := c.Acquire("pool", "HOLDER", "held")
	if again.Token != held.Token || !again.Replayed {
		t.Errorf("got %+v, want %+v again", again, held)
	}
	if g := c.Acquire("pool", "HOLDER", "new"); g.Token <= held.Token {
		t.Errorf("got token %d, want more than %d", g.Token, held.Token)
	}
	if now := survivor.MustRaft().ClusterID; now == before {
		t.Errorf("got cluster %s as before, want another", now)
	}

	lost[0].Launch() // a lost node returns with its old data
	testutil.Await(t, func() error {
		if log := lost[0].Log(); len(warnings(log, before)) == 0 {
			return fmt.Errorf("got the log\n%s\nwant a warning about another cluster", log)
		}
		return nil
	})
	lost[0].Kill()
	cluster.AwaitMembers(1)
	for _, n := range lost {
		n.Wipe()
		n.Flags = []string{"--join", survivor.Peer}
		n.Start()
	}
	cluster.AwaitMembers(3)
	lost[0].Dial().Want(1, "SEM.CHECK", "pool", "held", held.Token)
}
