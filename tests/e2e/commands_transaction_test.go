package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// transaction runs commands between MULTI and EXEC, and returns their replies. None may be an error.
func transaction(c *resptest.Client, commands ...[]any) []any {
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
	for i, reply := range replies {
		if rejection, ok := reply.(resptest.Error); ok {
			c.Fatalf("%v in a transaction: %v", commands[i][0], rejection)
		}
	}
	return replies
}

// acquirePairs repeatedly acquires two semaphores in one transaction, and releases them in another.
func acquirePairs(c *resptest.Client, holder, first, second string, rounds int) (taken int) {
	for range rounds {
		r := transaction(c,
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
		if r := transaction(c, []any{"SEM.RELEASE", second, holder}, []any{"PING"}, []any{"SEM.RELEASE", first, holder}); r[0] != int64(1) || r[2] != int64(1) {
			c.Errorf("%s: releases: got %v, want 1 and 1", holder, r)
			return taken
		}
	}
	return taken
}

// watchPairs checks that a transaction always sees the same holder in x and y.
func watchPairs(c *resptest.Client, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		r := transaction(c, []any{"SEM.INFO", "x"}, []any{"TIME"}, []any{"SEM.HOLDERS", "x"}, []any{"SEM.HOLDERS", "y"}, []any{"SEM.INFO", "y"})
		x, y := resptest.Numbers(r[0]), resptest.Numbers(r[4])
		_, hasToken := x["last_token"]
		hx, hy := r[2].([]any)[1].([]any), r[3].([]any)[1].([]any)
		same := len(hx) == len(hy) && (len(hx) == 0 || hx[0].([]any)[0] == hy[0].([]any)[0])
		if x["in_use"] != y["in_use"] || !hasToken || !same {
			c.Errorf("x has %v in use by %v, y %v by %v, want the same", x["in_use"], hx, y["in_use"], hy)
			return
		}
	}
}

// A transaction is not split, even if it exceeds the usual size of a log entry.
func TestCommandsLongTransactionIsAtomic(t *testing.T) {
	t.Parallel()
	cluster := startSteadyCluster(t, 3)
	admin := cluster.Nodes[0].Dial()
	admin.Want("OK", "SEM.CREATE", "x", 1_000_000)
	admin.Want("OK", "SEM.CREATE", "y", 1_000_000)
	label := strings.Repeat("l", 1024)
	stop := make(chan struct{})
	var watching sync.WaitGroup
	for _, n := range cluster.Nodes {
		c := n.Dial()
		watching.Go(func() { watchUse(c, stop) })
	}
	for round := range 3 {
		for i, n := range cluster.Nodes {
			var commands [][]any
			for j := range 128 {
				holder := fmt.Sprint(round, "-", i, "-", j)
				commands = append(commands,
					[]any{"SEM.ACQUIRE", "x", "HOLDER", holder, "LABEL", label}, []any{"SEM.ACQUIRE", "y", "HOLDER", holder, "LABEL", label})
			}
			for j, reply := range transaction(n.Dial(), commands...) {
				if _, err := resptest.AsGrant(reply); err != nil {
					t.Fatalf("%v: %v", commands[j][:4], err)
				}
			}
		}
	}
	close(stop)
	watching.Wait()
}

// watchUse checks that a transaction never sees a part of another one.
func watchUse(c *resptest.Client, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		r := transaction(c, []any{"SEM.INFO", "y"}, []any{"SEM.INFO", "x"})
		if len(resptest.Numbers(r[0])) == 0 {
			c.Errorf("SEM.INFO: got %v, want fields", r[0])
			return
		}
		y, x := resptest.Numbers(r[0])["in_use"], resptest.Numbers(r[1])["in_use"]
		if x != y || x%128 != 0 {
			c.Errorf("%d of x and %d of y are in use, want the same multiple of 128", x, y)
			return
		}
	}
}

// Clients on all nodes compete for two semaphores, in either order.
func TestCommandsTransactionIsAtomic(t *testing.T) {
	t.Parallel()
	nodes := startSteadyCluster(t, 3).Nodes
	admin := nodes[0].Dial()
	admin.Want("OK", "SEM.CREATE", "x", 1)
	admin.Want("OK", "SEM.CREATE", "y", 1)
	const clients, rounds = 6, 150
	var taking, watching sync.WaitGroup
	taken := make([]int, clients)
	for i := range clients {
		c := nodes[i%len(nodes)].Dial()
		first, second := "x", "y"
		if i%2 == 1 {
			first, second = second, first
		}
		taking.Go(func() { taken[i] = acquirePairs(c, fmt.Sprint("client-", i), first, second, rounds) })
	}
	stop := make(chan struct{})
	for _, n := range nodes {
		c := n.Dial()
		watching.Go(func() { watchPairs(c, stop) })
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
