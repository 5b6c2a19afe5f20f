package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClusterRedisClientFollowsTheLeader(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3, "--cluster-commands", "yes")
	first := cluster.Leader()
	awaitSlotsLeader(t, cluster, first)
	first.Dial().Want("OK", "SEM.CREATE", "pool", 1_000_000)
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{cluster.Followers()[0].Addr}})
	defer func() { _ = c.Close() }()
	awaitRouting(t, c, first)

	second := cluster.Followers()[0]
	first.Dial().Want("OK", "SEM.NODE", "TRANSFER", second.ID)
	awaitSlotsLeader(t, cluster, second)
	awaitRouting(t, c, second)

	second.Kill()
	third := cluster.Leader()
	awaitSlotsLeader(t, cluster, third)
	awaitRouting(t, c, third)
}

// slotsLeader returns the master in a node's reply to CLUSTER SLOTS.
func slotsLeader(n *testserver.Node) (string, error) {
	c := n.Dial()
	defer c.Close()
	slots, ok := c.MustDo("CLUSTER", "SLOTS").([]any)
	if !ok || len(slots) != 1 {
		return "", fmt.Errorf("CLUSTER SLOTS at node %v: %v, want one range", n, slots)
	}
	shard, _ := slots[0].([]any)
	if len(shard) < 3 || shard[0] != int64(0) || shard[1] != int64(16383) {
		return "", fmt.Errorf("CLUSTER SLOTS at node %v: %v, want all slots", n, shard)
	}
	first, _ := shard[2].([]any)
	if len(first) < 2 {
		return "", fmt.Errorf("CLUSTER SLOTS at node %v: %v, want a node", n, shard)
	}
	return net.JoinHostPort(fmt.Sprint(first[0]), fmt.Sprint(first[1])), nil
}

// awaitSlotsLeader waits until CLUSTER SLOTS names this leader on all nodes.
func awaitSlotsLeader(t *testing.T, cluster *testserver.Cluster, leader *testserver.Node) {
	t.Helper()
	testutil.Await(t, func() error {
		for _, n := range cluster.Running() {
			got, err := slotsLeader(n)
			if err != nil {
				return err
			}
			if want := leader.Addr; got != want {
				return fmt.Errorf("CLUSTER SLOTS at node %v: got the leader %s, want %s", n, got, want)
			}
		}
		return nil
	})
}

// commandCount returns the number of commands that a node has processed.
func commandCount(t *testing.T, n *testserver.Node) int64 {
	t.Helper()
	stats := resptest.InfoFields(n.Dial().MustDo("INFO", "stats"))
	count, err := strconv.ParseInt(stats["total_commands_processed"], 10, 64)
	if err != nil {
		t.Fatalf("total_commands_processed in %v: %v", stats, err)
	}
	return count
}

// awaitRouting waits until the client sends its commands to this node. Until then, any live node must serve them.
func awaitRouting(t *testing.T, c *redis.ClusterClient, node *testserver.Node) {
	t.Helper()
	testutil.Await(t, func() error {
		const requests = 20
		before := commandCount(t, node)
		for range requests {
			got, err := c.Do(context.Background(), "SEM.ACQUIRE", "pool").Result()
			if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, io.EOF) {
				c.ReloadState(context.Background())
				return err
			}
			if _, invalid := resptest.AsGrant(got); err != nil || invalid != nil {
				t.Fatalf("acquire: got %v, %v, want a grant", got, err)
			}
		}
		if served := commandCount(t, node) - before; served < requests {
			c.ReloadState(context.Background())
			return fmt.Errorf("node %v processed %d of %d commands", node, served, requests)
		}
		return nil
	})
}
