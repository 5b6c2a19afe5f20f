package cluster

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

var (
	faultSeed  = flag.Uint64("fault-seed", 0, "run the cluster under faults with this seed only")
	faultSeeds = flag.Uint64("fault-seeds", 6, "run the cluster under faults with this many seeds")
)

const (
	faultClients = 12
	faultTime    = 2 * time.Minute
	longestFault = 4 * time.Second
)

// capacities are the semaphores that the clients of a fault test want.
func capacities() map[string]int64 { return map[string]int64{"k1": 1, "k2": 2, "k3": 5} }

// TestGuaranteesHoldUnderFaults runs clients against a cluster with crashes and partitions, and checks their
// history for capacity, token and order violations.
func TestGuaranteesHoldUnderFaults(t *testing.T) {
	first, last := uint64(1), *faultSeeds
	if testing.Short() {
		last = 2 // one cluster of five nodes, and one of three
	}
	if *faultSeed != 0 {
		first, last = *faultSeed, *faultSeed
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { underFaults(t, seed) })
		})
	}
}

func underFaults(t *testing.T, seed uint64) {
	b := newSimCluster(t, seed, 3+2*int(seed%2), true)
	defer b.stop()
	h := &history{}
	b.settle()
	for key, n := range capacities() {
		do(t, b.nodes[0].node, semaphore.Create{Key: key, Capacity: n})
	}
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for i := range faultClients {
		c := &client{b: b, h: h, name: fmt.Sprintf("c%d", i), r: rand.New(rand.NewPCG(seed, uint64(100+i))), stop: stop}
		clients.Go(c.work)
	}
	b.injectFaults(rand.New(rand.NewPCG(seed, 2)), faultTime)
	close(stop)
	clients.Wait()
	b.settle()
	time.Sleep(20 * time.Second) // all leases, waits and graces end
	for key, n := range capacities() {
		info := do(t, b.nodes[1].node, semaphore.Inspect{Key: key}).(*semaphore.Info)
		if info.Available != n || info.Waiters != 0 || info.Holders != 0 {
			h.fault("%s: when all is over, %d of %d permits are available, with %d waiters", key, info.Available, n, info.Waiters)
		}
	}
	b.mu.Lock()
	if len(b.checksums) < 2 {
		t.Error("no checksums were compared")
	}
	b.mu.Unlock()
	for _, fault := range h.check(capacities()) {
		t.Error(fault)
	}
	t.Logf("%d grants, %d waits; run again with -fault-seed=%d", len(h.grants), len(h.places), seed)
}

// withQueueAtFollower runs a test on three nodes whose streams are a few seconds old. "a" holds the only permit. The first
// waiter is at the follower, and would lose its place if that were declared lost. The second one is at the leader.
func withQueueAtFollower(t *testing.T, test func(t *testing.T, b *simCluster, leader, follower *simNode, queue []*semaphore.Waiting)) {
	synctest.Test(t, func(t *testing.T) {
		b := newSimCluster(t, 1, 3, false)
		defer b.stop()
		b.settle()
		time.Sleep(3 * time.Second)
		leader := b.leader()
		follower := b.nodes[0]
		if follower == leader {
			follower = b.nodes[1]
		}

		exhaust(t, leader.node)
		first := forHolder("first", time.Minute)
		first.GeneratedHolder = true
		queue := []*semaphore.Waiting{do(t, follower.node, first).(*semaphore.Waiting), enqueue(t, leader.node, "second")}
		test(t, b, leader, follower, queue)
	})
}

func TestWaitersOfALiveNodeKeepTheirPlacesWhenItsStreamIsCut(t *testing.T) {
	withQueueAtFollower(t, func(t *testing.T, b *simCluster, leader, follower *simNode, queue []*semaphore.Waiting) {
		restore := b.cutStream(follower, leader)
		time.Sleep(300 * time.Millisecond)
		do(t, leader.node, releaseA())
		if info := inspect(t, leader.node); info.Holders != 0 || info.Waiters != 2 {
			t.Errorf("without the stream: got %d holders and %d waiters, want 0 and 2", info.Holders, info.Waiters)
		}

		restore()
		granted(t, queue[0])
		do(t, leader.node, semaphore.Release{Key: "k", Holder: "first"})
		granted(t, queue[1])
	})
}

func TestFlappingStreamPausesAQueueOnlyOnce(t *testing.T) {
	withQueueAtFollower(t, func(t *testing.T, b *simCluster, leader, follower *simNode, queue []*semaphore.Waiting) {
		for range 5 {
			b.breakPipes(func(p *simPipe) bool { return p.from == follower.name })
			time.Sleep(500 * time.Millisecond)
		}

		restore := b.cutStream(follower, leader)
		time.Sleep(300 * time.Millisecond)
		do(t, leader.node, releaseA())
		if info := inspect(t, leader.node); info.Holders != 1 || info.Waiters != 1 {
			t.Errorf("without the stream: got %d holders and %d waiters, want 1 and 1", info.Holders, info.Waiters)
		}

		restore()
		granted(t, queue[0])
	})
}

// settle waits until every node is up and ready.
func (b *simCluster) settle() {
	for _, bn := range b.nodes {
		for bn.live() == nil || bn.live().Ready() != nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// injectFaults injects and heals one random fault after another.
func (b *simCluster) injectFaults(r *rand.Rand, duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); {
		time.Sleep(time.Duration(r.Int64N(int64(2 * time.Second))))
		victim := b.nodes[r.IntN(len(b.nodes))]
		if l := b.leader(); l != nil && r.IntN(2) == 0 {
			victim = l
		}
		pause := time.Duration(r.Int64N(int64(longestFault)))
		switch r.IntN(7) {
		case 0:
			b.kill(victim)
			time.Sleep(pause)
			b.start(victim)
		case 1: // one node alone
			b.partition(func(i int) int { return toInt(b.nodes[i] == victim) }, false)
			time.Sleep(pause)
		case 2: // one-way partition
			way := r.IntN(2)
			b.partition(func(i int) int { return way ^ toInt(b.nodes[i] == victim) }, true)
			time.Sleep(pause)
		case 3:
			half := 1 + r.IntN(len(b.nodes)-1)
			b.partition(func(i int) int { return toInt(i < half) }, false)
			time.Sleep(pause)
		case 4: // only streams break
			b.breakPipes(func(*simPipe) bool { return r.IntN(2) == 0 })
		case 5:
			if n := victim.live(); n != nil {
				n.raft.LeadershipTransfer() // fails on a follower
			}
		case 6: // the victim will need a snapshot
			b.partition(func(i int) int { return toInt(b.nodes[i] == victim) }, false)
			time.Sleep(pause)
			if l := b.leader(); l != nil {
				b.compact(l)
			}
		}
		b.partition(func(int) int { return 0 }, false)
	}
}

func toInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// compact truncates most of a leader's log. That is unsafe on a follower; see minTrailingLogs.
func (b *simCluster) compact(leader *simNode) {
	n := leader.live()
	cfg := n.raft.ReloadableConfig()
	cfg.TrailingLogs = 16
	if err := n.raft.ReloadConfig(cfg); err != nil {
		b.t.Error(err)
	}
	_ = n.raft.Snapshot().Error() // fails if there are no new entries
}

// client acquires, renews and releases permits despite faults.
type client struct {
	b        *simCluster
	h        *history
	name     string
	r        *rand.Rand
	stop     chan struct{}
	attempts int
}

func (c *client) now() time.Duration { return time.Since(c.b.began) }

func (c *client) work() {
	for {
		select {
		case <-c.stop:
			return
		case <-time.After(time.Duration(c.r.Int64N(int64(300 * time.Millisecond)))):
			c.attempt()
		}
	}
}

// send sends one request. ok is false if the node was killed.
func (c *client) send(n *Node, request semaphore.Request) (reply semaphore.Reply, ok bool) {
	asked := c.now()
	reply = n.Do([]semaphore.Request{request})[0]
	if took := c.now() - asked; took > n.cfg.Hold+time.Second {
		c.h.fault("%#v was answered after %v", request, took)
	}
	return reply, !errors.Is(reply.Err, semaphore.ErrShutdown)
}

func (c *client) node() *Node {
	for {
		if n := c.b.nodes[c.r.IntN(len(c.b.nodes))].live(); n != nil {
			return n
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (c *client) attempt() {
	c.attempts++
	a := semaphore.Acquire{
		Key: fmt.Sprintf("k%d", 1+c.r.IntN(3)), Holder: fmt.Sprintf("%s.%d", c.name, c.attempts), Permits: 1,
		Lease: time.Second + time.Duration(c.r.Int64N(int64(3*time.Second))),
	}
	if c.r.IntN(2) == 0 {
		a.Lease += longestFault + time.Second
	}
	if c.r.IntN(4) > 0 {
		a.Wait = time.Duration(c.r.Int64N(int64(4 * time.Second)))
	}
	first := c.now()
	for range 3 { // after an unknown outcome, retry with the same holder on any node
		o, again := c.acquire(a, first)
		if o != nil {
			c.use(a, o)
		}
		if !again {
			return
		}
	}
}

// acquire makes one attempt and reports whether to retry. first is the time of the holder's first attempt.
func (c *client) acquire(a semaphore.Acquire, first time.Duration) (o *observed, again bool) {
	n, asked := c.node(), c.now()
	reply, _ := c.send(n, a)
	line, waits := reply.Value.(*semaphore.Waiting)
	left := false
	p := &queuedWait{key: a.Key, asked: first, queued: c.now()}
	if waits {
		if left = c.r.IntN(10) == 0; left {
			line.Cancel()
		}
		reply = <-semtest.Done(line)
		if late := c.now() - asked - a.Wait; late > time.Second {
			c.h.fault("%s: a wait of %v was answered %v late: %+v", a.Holder, a.Wait, late, reply)
		}
	}
	g, ok := reply.Value.(*semaphore.Grant)
	if !ok {
		return nil, reply.Err != nil && !errors.Is(reply.Err, semaphore.ErrSuperseded)
	}
	o = &observed{key: a.Key, holder: a.Holder, token: g.Token, slots: g.Slots, replayed: g.Replayed, asked: asked, replied: c.now()}
	o.validUntil = o.replied
	if !waits && !g.Replayed { // else its age is not known
		o.validUntil = asked + least(g.Lease)
	}
	// A grant whose lease is shorter than a fault may have expired before its client saw it.
	if waits && !left && !g.Replayed && a.Lease > longestFault {
		p.token = g.Token
		c.h.waited(p)
	}
	c.h.granted(o)
	return o, false
}

// least returns the minimum real duration of a lease.
func least(lease time.Duration) time.Duration {
	return time.Duration(float64(lease) * (1 - maxClockDrift))
}

// use holds a grant for a while, renews it, and usually releases it.
func (c *client) use(a semaphore.Acquire, o *observed) {
	for range c.r.IntN(4) {
		time.Sleep(time.Duration(c.r.Int64N(int64(min(a.Lease, 4*time.Second)))) / 2)
		if !c.renew(a, o) {
			return
		}
	}
	if c.r.IntN(5) == 0 {
		return
	}
	c.h.mu.Lock()
	live := c.now() < o.validUntil
	o.validUntil = min(o.validUntil, c.now())
	c.h.mu.Unlock()
	asked := c.now()
	reply, ok := c.send(c.node(), semaphore.Release{Key: a.Key, Holder: a.Holder, Token: o.token})
	if ok && live && reply.Value == semaphore.Number(0) && c.now() == asked {
		c.h.fault("%s: a live grant was not held any more when it was released at %v", a.Holder, asked)
	}
}

// renew reports whether the grant may still be held.
func (c *client) renew(a semaphore.Acquire, o *observed) bool {
	asked := c.now()
	reply, _ := c.send(c.node(), semaphore.Renew{Key: a.Key, Holder: a.Holder, Token: o.token})
	left, ok := reply.Value.(semaphore.Number)
	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	switch {
	case !ok:
		return reply.Err != nil // it may have been renewed or not
	case left > 0:
		o.validUntil = max(o.validUntil, asked+least(time.Duration(left)*time.Millisecond))
	case c.now() < o.validUntil:
		c.h.faults = append(c.h.faults, fmt.Sprintf("%s: lost at %v, though its lease lasts until %v at least", a.Holder, c.now(), o.validUntil))
	}
	return left > 0
}
