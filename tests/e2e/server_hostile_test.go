package e2e

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func malformed() []string {
	return []string{
		"*1\r\n$9223372036854775807\r\n",
		"*9223372036854775807\r\n",
		"*1000000000\r\n",
		"*1\r\n$2000000000\r\nx",
		"*1\r\n$-2\r\n",
		"*1\r\n$abc\r\n",
		"*1\r\n:5\r\n",
		"*2\r\n$4\r\nPING\r\n+x\r\n",
		"*1\r\n$4\r\nPINGxx",
		"POST / HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: localhost\r\n\r",
		strings.Repeat("x", 200_000),
		"ECHO \"unbalanced\r\n",
	}
}

// hostileMemoryLimit allows for the overhead of the race detector.
const hostileMemoryLimit = 1 << 30

// This test is not parallel, because it compares latencies, and its attackers use all CPUs.
func TestServerHostileClientsDoNotAffectOthers(t *testing.T) {
	n := testserver.Start(t)
	c := n.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 2)
	baseline := runWorkers(t, n, 2*time.Second)

	stop := make(chan struct{})
	var hostile sync.WaitGroup
	for _, attack := range []func(n *testserver.Node, stop <-chan struct{}){neverRead, neverRead, sendSlowly, openAndDrop, sendGarbage} {
		hostile.Go(func() { attack(n, stop) })
	}
	attacked := runWorkers(t, n, 6*time.Second)
	resident, err := n.Resident()
	close(stop)
	hostile.Wait()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("p99 of a round: %v alone, %v with hostile clients; %d MiB resident", baseline, attacked, resident>>20)
	if resident > hostileMemoryLimit {
		t.Errorf("memory: got %d bytes, want at most %d", resident, hostileMemoryLimit)
	}
	if limit := 10*baseline + time.Second; attacked > limit {
		t.Errorf("p99 of a round with hostile clients: got %v, want at most %v", attacked, limit)
	}
	if err := c.CheckUsage("pool", 0, 2, 0); err != nil {
		t.Error(err)
	}
	c.Want("PONG", "PING")
}

// runWorkers lets four clients acquire and release for d, and returns the p99 latency of a round.
func runWorkers(t *testing.T, n *testserver.Node, d time.Duration) time.Duration {
	t.Helper()
	var mu sync.Mutex
	var rounds []time.Duration
	var all sync.WaitGroup
	end := time.Now().Add(d)
	for w := range 4 {
		c := n.Dial()
		all.Go(func() {
			for i := 0; time.Now().Before(end); i++ {
				began := time.Now()
				holder := fmt.Sprint(w, "-", i)
				reply, err := c.Do("SEM.ACQUIRE", "pool", "HOLDER", holder, "WAIT", resptest.Timeout.Milliseconds())
				if _, invalid := resptest.AsGrant(reply); err != nil || invalid != nil {
					t.Errorf("acquire with hostile clients: %v, %v", reply, err)
					return
				}
				if reply, err = c.Do("SEM.RELEASE", "pool", holder); err != nil || reply != int64(1) {
					t.Errorf("release with hostile clients: %v, %v", reply, err)
					return
				}
				mu.Lock()
				rounds = append(rounds, time.Since(began))
				mu.Unlock()
			}
		})
	}
	all.Wait()
	if len(rounds) == 0 {
		t.Fatal("no round completed")
	}
	slices.Sort(rounds)
	return rounds[len(rounds)*99/100]
}

// repeatAttack runs attack on new connections until stop is closed.
func repeatAttack(n *testserver.Node, stop <-chan struct{}, attack func(c *resptest.Conn)) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		c, err := resptest.Dial(n.Addr)
		if err != nil {
			continue
		}
		attack(c)
		_ = c.Close()
	}
}

func neverRead(n *testserver.Node, stop <-chan struct{}) {
	commands := resptest.Encode(nil, "ECHO", strings.Repeat("x", 10_000))
	for range 5 {
		commands = append(commands, commands...)
	}
	repeatAttack(n, stop, func(c *resptest.Conn) {
		for {
			_ = c.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
			if _, err := c.Write(commands); err != nil && !errors.Is(err, net.ErrClosed) {
				select {
				case <-stop:
				case <-time.After(100 * time.Millisecond):
				}
				return
			}
		}
	})
}

// sendSlowly keeps 50 connections open that each send one byte per second.
func sendSlowly(n *testserver.Node, stop <-chan struct{}) {
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			repeatAttack(n, stop, func(c *resptest.Conn) {
				for _, b := range resptest.Encode(nil, "SEM.ACQUIRE", "pool", "HOLDER", "slow") {
					if _, err := c.Write([]byte{b}); err != nil {
						return
					}
					select {
					case <-stop:
						return
					case <-time.After(time.Second):
					}
				}
			})
		})
	}
	all.Wait()
}

func openAndDrop(n *testserver.Node, stop <-chan struct{}) {
	var count atomic.Int64
	repeatAttack(n, stop, func(c *resptest.Conn) {
		switch count.Add(1) % 4 {
		case 0:
			_ = c.Reset()
		case 1:
			_, _ = c.Write([]byte("*3\r\n$11\r\nSEM.ACQ"))
		case 2:
			_ = c.Send("SEM.ACQUIRE", "pool", "PERMITS", 3)
		}
	})
}

func sendGarbage(n *testserver.Node, stop <-chan struct{}) {
	all := malformed()
	next := 0
	repeatAttack(n, stop, func(c *resptest.Conn) {
		_, _ = c.Write([]byte(all[next%len(all)]))
		next++
		_, _ = c.Receive(50 * time.Millisecond)
	})
}
