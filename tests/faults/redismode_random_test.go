package faults

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
)

// Clients renew, abandon permits and disconnect at random, while Redis goes through one fault after another.
func TestRedisModeRandomClientsUnderRedisFaults(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 2, r.URL(), "--hold", shortHold, "--reconcile-every", "500ms")
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 4})
	clients := make([]*randomClient, 60)
	for i := range clients {
		c := &randomClient{t: t, Rand: rand.New(rand.NewPCG(1, uint64(i))), grants: &l.Grants}
		clients[i] = c
		l.Loop(fmt.Sprint("client", i), func(holder string) error { return c.session(servers[c.IntN(2)].Addr, holder) })
	}
	for range 4 {
		for _, fault := range []func(){
			func() { r.MustDo(t, "FUNCTION", "FLUSH") },
			func() { r.MustDo(t, "CLIENT", "KILL", "TYPE", "normal") },
			func() { r.MustDo(t, "CLIENT", "KILL", "TYPE", "pubsub") },
			func() { r.MustDo(t, "CONFIG", "SET", "maxmemory", 1) },
			func() { noError(t, r.Pause()) },
		} {
			fault()
			time.Sleep(200 * time.Millisecond)
			noError(t, r.Resume())
			r.MustDo(t, "CONFIG", "SET", "maxmemory", 0)
		}
		l.AwaitGrants(5)
	}
	l.Stop()

	var history []grantRecord
	for _, c := range clients {
		history = append(history, c.history...)
	}
	checkHistory(t, history, int(l.Capacity))
	redismode.AwaitPermits(t, r, l.Capacity, 0)
}

// grantRecord is a grant with the interval in which its client certainly held it.
type grantRecord struct {
	resptest.Grant
	requested, from, until time.Time
}

// checkHistory checks that grants never exceed the capacity or share a slot, and that tokens increase.
func checkHistory(t *testing.T, history []grantRecord, capacity int) {
	t.Helper()
	for _, g := range history {
		var slots []int64 // held when g was granted
		for _, other := range history {
			if other.from.Before(g.requested) {
				wantNewerToken(t, g.Grant, other.Token)
			}
			if !other.from.After(g.from) && other.until.After(g.from) {
				slots = append(slots, other.Slots...)
			}
		}
		slices.Sort(slots)
		if len(slots) > capacity || len(slices.Compact(slices.Clone(slots))) < len(slots) {
			t.Errorf("slots held at the grant to %s: got %v, want at most %d, all different", g.Holder, slots, capacity)
		}
	}
}

// randomClient sends random requests and records the grants that it gets.
type randomClient struct {
	*rand.Rand
	t       *testing.T
	conn    *resptest.Conn
	grants  *atomic.Int64
	history []grantRecord
}

// session connects, acquires once and disconnects.
func (c *randomClient) session(addr, holder string) (err error) {
	if c.conn, err = resptest.Dial(addr); err != nil {
		return err
	}
	defer c.conn.Close()
	permits, wait := 1+c.IntN(2), 200*c.Int64N(4)
	command := []any{"SEM.ACQUIRE", "k", "HOLDER", holder, "PERMITS", permits, "LEASE", 200 + c.IntN(800), "WAIT", wait, "DETAILS"}
	if c.IntN(5) == 0 { // send all or part of the command, and never read the reply
		buf := resptest.Encode(nil, command...)
		_, err := c.conn.Write(buf[:len(buf)-c.IntN(2)*c.IntN(len(buf))])
		time.Sleep(millis(c.Int64N(200)))
		return err
	}
	reply, sent := c.do(command...)
	if took := time.Since(sent); resptest.IsRefusal(reply) && took < millis(wait) {
		return fmt.Errorf("%v: got a refusal after only %v", command, took)
	}
	if resptest.IsRefusal(reply) || redismode.Unavailable(reply) || resptest.IsError(reply, "BACKEND") || resptest.IsError(reply, "OOM") {
		return nil
	}
	g, err := resptest.AsDetailedGrant(reply)
	if err != nil || g.Replayed || len(g.Slots) != permits {
		return fmt.Errorf("%v: got %v, want a new grant", command, reply)
	}
	record := grantRecord{Grant: g, requested: sent, from: time.Now()}
	record.until = c.hold(g, sent.Add(millis(g.Leased)))
	c.history = append(c.history, record)
	c.grants.Add(1)
	return nil
}

// hold uses a grant whose lease lasts at least until expiry. It returns the earliest time at which the grant
// may have ended.
func (c *randomClient) hold(g resptest.Grant, expiry time.Time) time.Time {
	send := func(command string) (int64, time.Time) {
		reply, sent := c.do(command, "k", g.Holder, "TOKEN", g.Token)
		if reply == int64(0) && time.Now().Before(expiry) {
			c.t.Errorf("%s %s: got 0 before the lease expired", command, g.Holder)
		}
		n, _ := reply.(int64)
		return n, sent
	}
	time.Sleep(millis(c.Int64N(50)))
	if c.IntN(3) == 0 {
		if lease, sent := send("SEM.RENEW"); lease > 0 {
			expiry = sent.Add(millis(lease))
		}
	}
	if c.IntN(8) > 0 {
		if _, sent := send("SEM.RELEASE"); sent.Before(expiry) {
			return sent
		}
	}
	return expiry
}

// do runs a command, and returns the reply and the time at which the command was sent.
func (c *randomClient) do(command ...any) (any, time.Time) {
	sent := time.Now()
	reply, err := c.conn.Do(command...)
	if err != nil {
		c.t.Errorf("%v: %v", command, err)
	}
	return reply, sent
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
