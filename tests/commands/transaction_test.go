package commands

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// transaction runs commands between MULTI and EXEC, and returns their replies.
func (c *client) transaction(commands ...[]any) []any {
	c.Helper()
	c.MustSend("MULTI")
	for _, cmd := range commands {
		c.MustSend(cmd...)
	}
	c.MustSend("EXEC")
	for i := range len(commands) + 1 {
		if got := fmt.Sprint(c.MustReceive()); got != "OK" && got != "QUEUED" {
			c.Fatalf("before EXEC, reply %d: got %v", i, got)
		}
	}
	replies, ok := c.MustReceive().([]any)
	if !ok || len(replies) != len(commands) {
		c.Fatalf("EXEC: got %v, want %d replies", replies, len(commands))
	}
	return replies
}

// acquirePairs repeatedly acquires two semaphores in one transaction, and releases them in another.
func (c *client) acquirePairs(holder, first, second string, rounds int) (taken int) {
	for range rounds {
		r := c.transaction(
			[]any{"SEM.ACQUIRE", first, "HOLDER", holder},
			[]any{"ECHO", holder},
			[]any{"SEM.HOLDERS", second, "COUNT", 10},
			[]any{"SEM.ACQUIRE", second, "HOLDER", holder, "WAIT", 60_000},
		)
		if (r[0] == nil) != (r[3] == nil) {
			c.Errorf("%s: got %v and %v, want both or none", holder, r[0], r[3])
			return taken
		}
		if r[0] == nil {
			continue
		}
		taken++
		if r := c.transaction([]any{"SEM.RELEASE", second, holder}, []any{"PING"}, []any{"SEM.RELEASE", first, holder}); r[0] != int64(1) || r[2] != int64(1) {
			c.Errorf("%s: releases: got %v, want 1 and 1", holder, r)
			return taken
		}
	}
	return taken
}

// watchPairs checks that a transaction always sees the same holder in x and y.
func (c *client) watchPairs(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		r := c.transaction([]any{"SEM.INFO", "x"}, []any{"TIME"}, []any{"SEM.HOLDERS", "x"}, []any{"SEM.HOLDERS", "y"}, []any{"SEM.INFO", "y"})
		x, y := infoFields(r[0]), infoFields(r[4])
		hx, hy := r[2].([]any)[1].([]any), r[3].([]any)[1].([]any)
		same := len(hx) == len(hy) && (len(hx) == 0 || hx[0].([]any)[0] == hy[0].([]any)[0])
		if x["in_use"] != y["in_use"] || x["last_token"] == nil || !same {
			c.Errorf("x has %v in use by %v, y %v by %v, want the same", x["in_use"], hx, y["in_use"], hy)
			return
		}
	}
}

func infoFields(reply any) map[string]any {
	all := map[string]any{}
	fields, _ := reply.([]any)
	for i := 0; i+1 < len(fields); i += 2 {
		all[fmt.Sprint(fields[i])] = fields[i+1]
	}
	return all
}

// A transaction is not split, even if it exceeds the usual size of a log entry.
func TestLongTransactionIsAtomic(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	admin := dial(t, s.members[0].node)
	admin.Want("OK", "SEM.CREATE", "x", 1_000_000)
	admin.Want("OK", "SEM.CREATE", "y", 1_000_000)
	label := strings.Repeat("l", 1024)
	stop := make(chan struct{})
	var watching sync.WaitGroup
	for _, m := range s.members {
		c := dial(t, m.node)
		watching.Go(func() { c.watchUse(stop) })
	}
	for round := range 3 {
		for i, m := range s.members {
			var commands [][]any
			for n := range 128 {
				holder := fmt.Sprint(round, "-", i, "-", n)
				commands = append(commands,
					[]any{"SEM.ACQUIRE", "x", "HOLDER", holder, "LABEL", label}, []any{"SEM.ACQUIRE", "y", "HOLDER", holder, "LABEL", label})
			}
			for n, reply := range dial(t, m.node).transaction(commands...) {
				if _, err := resptest.AsGrant(reply); err != nil {
					t.Fatalf("%v: %v", commands[n][:4], err)
				}
			}
		}
	}
	close(stop)
	watching.Wait()
}

// watchUse checks that a transaction never sees a part of another one.
func (c *client) watchUse(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		r := c.transaction([]any{"SEM.INFO", "y"}, []any{"SEM.INFO", "x"})
		y, x := infoFields(r[0])["in_use"].(int64), infoFields(r[1])["in_use"].(int64)
		if x != y || x%128 != 0 {
			c.Errorf("%d of x and %d of y are in use, want the same multiple of 128", x, y)
			return
		}
	}
}

// takePairs lets clients on all nodes compete for two semaphores, in either order.
func takePairs(t *testing.T, nodes ...*node.Node) {
	t.Helper()
	admin := dial(t, nodes[0])
	admin.Want("OK", "SEM.CREATE", "x", 1)
	admin.Want("OK", "SEM.CREATE", "y", 1)
	const clients, rounds = 6, 150
	var taking, watching sync.WaitGroup
	taken := make([]int, clients)
	for i := range clients {
		c := dial(t, nodes[i%len(nodes)])
		first, second := "x", "y"
		if i%2 == 1 {
			first, second = second, first
		}
		taking.Go(func() { taken[i] = c.acquirePairs(fmt.Sprint("client-", i), first, second, rounds) })
	}
	stop := make(chan struct{})
	for _, n := range nodes {
		c := dial(t, n)
		watching.Go(func() { c.watchPairs(stop) })
	}
	taking.Wait()
	close(stop)
	watching.Wait()
	sum := 0
	for _, n := range taken {
		sum += n
	}
	if sum == 0 {
		t.Errorf("none of %d clients got both permits in %d rounds", clients, rounds)
	}
}

func TestTransactionIsAtomic(t *testing.T) {
	t.Parallel()
	takePairs(t, start(t))
}

func TestTransactionIsAtomicOnCluster(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	takePairs(t, s.members[0].node, s.members[1].node, s.members[2].node)
}
