package e2e

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestGoClientHolderAndWaiterSurvive(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*testserver.Cluster){
		"leader crash":    func(c *testserver.Cluster) { c.Nodes[0].Kill() },
		"leader shutdown": func(c *testserver.Cluster) { c.Nodes[0].Stop() },
		"full restart":    func(c *testserver.Cluster) { c.Kill(); c.Start() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testserver.StartCluster(t, 3)
			c := open(t, client.Config{Addrs: cluster.Addrs(), RetryTimeout: time.Minute})
			testutil.Await(t, func() error { return c.TransferLeadership(t.Context(), cluster.Nodes[0].ID) })
			held, waiter := holdAndWait(t, c)

			fault(cluster)

			wantErr(t, held.Release(), nil)
			wantErr(t, <-waiter, nil)
		})
	}
}

func TestGoClientLostQuorumEndsWaitsAndPermits(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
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
