package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/resptest"
)

func TestClusterClientFollowsTheLeader(t *testing.T) {
	t.Parallel()
	s := startCluster(t, "--cluster-commands", "yes")
	first := s.leader()
	s.awaitSlotsLeader(first)
	s.dial(first).Want("OK", "SEM.CREATE", "pool", 1_000_000)
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.members[s.followers()[0]].addr}})
	defer func() { _ = c.Close() }()
	s.awaitRouting(c, first)

	second := s.followers()[0]
	s.dial(first).Want("OK", "SEM.NODE", "TRANSFER", fmt.Sprint("n", second))
	s.awaitSlotsLeader(second)
	s.awaitRouting(c, second)

	s.kill(second)
	third := s.leader()
	s.awaitSlotsLeader(third)
	s.awaitRouting(c, third)
}

// slotsLeader returns the master in a node's reply to CLUSTER SLOTS.
func (s *testCluster) slotsLeader(i int) (string, error) {
	slots, ok := s.dial(i).MustDo("CLUSTER", "SLOTS").([]any)
	if !ok || len(slots) != 1 {
		return "", fmt.Errorf("CLUSTER SLOTS at node %d: %v, want one range", i, slots)
	}
	shard, _ := slots[0].([]any)
	if len(shard) < 3 || shard[0] != int64(0) || shard[1] != int64(16383) {
		return "", fmt.Errorf("CLUSTER SLOTS at node %d: %v, want all slots", i, shard)
	}
	first, _ := shard[2].([]any)
	if len(first) < 2 {
		return "", fmt.Errorf("CLUSTER SLOTS at node %d: %v, want a node", i, shard)
	}
	return net.JoinHostPort(fmt.Sprint(first[0]), fmt.Sprint(first[1])), nil
}

// awaitSlotsLeader waits until CLUSTER SLOTS names this leader on all nodes.
func (s *testCluster) awaitSlotsLeader(leader int) {
	s.Helper()
	testutil.Await(s.T, func() error {
		for _, i := range s.running() {
			got, err := s.slotsLeader(i)
			if err != nil {
				return err
			}
			if want := s.members[leader].addr; got != want {
				return fmt.Errorf("CLUSTER SLOTS at node %d: got the leader %s, want %s", i, got, want)
			}
		}
		return nil
	})
}

// commandCount returns the number of commands that a node has processed.
func (s *testCluster) commandCount(i int) int64 {
	s.Helper()
	text := fmt.Sprint(s.dial(i).MustDo("INFO", "stats"))
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), "total_commands_processed:"); ok {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				s.Fatal(err)
			}
			return n
		}
	}
	s.Fatalf("INFO stats has no total_commands_processed:\n%s", text)
	return 0
}

// awaitRouting waits until the client sends its commands to this node. Until then, any live node must serve them.
func (s *testCluster) awaitRouting(c *redis.ClusterClient, node int) {
	s.Helper()
	testutil.Await(s.T, func() error {
		const requests = 20
		before := s.commandCount(node)
		for range requests {
			got, err := c.Do(context.Background(), "SEM.ACQUIRE", "pool").Result()
			if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, io.EOF) {
				c.ReloadState(context.Background())
				return err
			}
			if _, invalid := resptest.AsGrant(got); err != nil || invalid != nil {
				s.Fatalf("acquire: got %v, %v, want a grant", got, err)
			}
		}
		if served := s.commandCount(node) - before; served < requests {
			c.ReloadState(context.Background())
			return fmt.Errorf("node %d processed %d of %d commands", node, served, requests)
		}
		return nil
	})
}
