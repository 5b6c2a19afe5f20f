package goclient

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
)

func startCluster(t *testing.T) *node.Trio {
	t.Parallel()
	cluster, err := node.StartTrio(binary, t.TempDir())
	wantErr(t, err, nil)
	t.Cleanup(cluster.Kill)
	return cluster
}

func TestHolderAndWaiterSurvive(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*node.Trio) error{
		"leader crash":    func(c *node.Trio) error { c.Nodes[0].Kill(); return nil },
		"leader shutdown": func(c *node.Trio) error { return c.Nodes[0].Stop() },
		"full restart":    func(c *node.Trio) error { c.Kill(); return c.Complete() },
	} {
		t.Run(name, func(t *testing.T) {
			cluster := startCluster(t)
			c := open(t, client.Config{Addrs: cluster.Addrs(), RetryTimeout: time.Minute})
			testutil.Await(t, func() error { return c.TransferLeadership(t.Context(), "n0") })
			held, waiter := holdAndWait(t, c)

			wantErr(t, fault(cluster), nil)

			wantErr(t, held.Release(), nil)
			wantErr(t, <-waiter, nil)
		})
	}
}

func TestLostQuorumEndsWaitsAndPermits(t *testing.T) {
	cluster := startCluster(t)
	c := open(t, client.Config{Addrs: cluster.Addrs(), RetryTimeout: 5 * time.Second})
	_, waiter := holdAndWait(t, c)
	p, err := c.Acquire(t.Context(), "leased", client.Capacity(1), client.Lease(5*time.Second))
	wantErr(t, err, nil)

	cluster.Nodes[1].Kill()
	cluster.Nodes[2].Kill()

	wantErr(t, <-waiter, client.ErrUnavailable)
	<-p.Context().Done()
	wantErr(t, p.Err(), client.ErrNotRenewed)
}
