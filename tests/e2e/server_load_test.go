package e2e

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	loadCapacity = 5
	loadClients  = 40
	loadTime     = 4 * time.Second
)

// Clients acquire, renew, release and disconnect at random. The check uses only the replies that they receive.
func TestServerRandomClientsNeverExceedCapacity(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	admin := n.Dial()
	admin.Want("OK", "SEM.CREATE", "pool", loadCapacity)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)

	checker := &slotChecker{bySlot: map[int64]*heldGrant{}}
	var all sync.WaitGroup
	end := time.Now().Add(loadTime)
	for i := range loadClients {
		c := &randomClient{addr: n.Addr, name: fmt.Sprint("c", i, "-"), random: rand.New(rand.NewPCG(seed, uint64(i))), checker: checker}
		all.Go(func() {
			for time.Now().Before(end) {
				if err := c.acquire(); err != nil {
					t.Error(err)
					return
				}
			}
			c.hangUp()
		})
	}
	all.Wait()
	for _, violation := range checker.violations {
		t.Error(violation)
	}
	if checker.grants < loadClients {
		t.Errorf("grants: got %d, want at least one per client", checker.grants)
	}
	testutil.Await(t, func() error { return admin.CheckUsage("pool", 0, loadCapacity, 0) })
	t.Logf("%d grants, %d of them dropped by hanging up", checker.grants, checker.dropped)
}

type heldGrant struct {
	holder string
	until  time.Time // its lease cannot end before this
}

// slotChecker detects a slot that is granted while its previous lease is still valid.
type slotChecker struct {
	mu              sync.Mutex
	bySlot          map[int64]*heldGrant
	grants, dropped int
	violations      []string
}

func (o *slotChecker) granted(g *heldGrant, slots []int64) {
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.grants++
	for _, slot := range slots {
		if before := o.bySlot[slot]; before != nil && now.Before(before.until) {
			o.violations = append(o.violations, fmt.Sprintf("slot %d went to %s %v before the lease of %s can have ended", slot, g.holder, before.until.Sub(now), before.holder))
		}
		if slot >= loadCapacity {
			o.violations = append(o.violations, fmt.Sprintf("slot %d of %d went to %s", slot, loadCapacity, g.holder))
		}
		o.bySlot[slot] = g
	}
}

func (o *slotChecker) renewed(g *heldGrant, until time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	g.until = until
}

// releasing must be called before the release is sent.
func (o *slotChecker) releasing(g *heldGrant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	g.until = time.Time{}
}

type randomClient struct {
	addr, name string
	next       int
	conn       *resptest.Conn
	random     *rand.Rand
	checker    *slotChecker
}

func (c *randomClient) hangUp() {
	if c.conn == nil {
		return
	}
	if c.random.IntN(2) == 0 {
		_ = c.conn.Reset()
	} else {
		_ = c.conn.Close()
	}
	c.conn = nil
}

// acquire makes one attempt, and holds the permits if it succeeds.
func (c *randomClient) acquire() error {
	if c.conn == nil {
		conn, err := resptest.Dial(c.addr)
		if err != nil {
			return err
		}
		c.conn = conn
	}
	g := &heldGrant{holder: fmt.Sprint(c.name, c.next)}
	c.next++
	lease := time.Duration(100+c.random.IntN(400)) * time.Millisecond
	wait := c.random.IntN(150)
	g.until = time.Now().Add(lease)
	if err := c.conn.Send("SEM.ACQUIRE", "pool", "HOLDER", g.holder, "PERMITS", 1+c.random.IntN(2),
		"LEASE", lease.Milliseconds(), "WAIT", wait, "SLOTS"); err != nil {
		return err
	}
	if c.random.IntN(8) == 0 { // disconnect before the reply
		<-time.After(time.Duration(c.random.IntN(20)) * time.Millisecond)
		c.hangUp()
		return nil
	}
	reply, err := c.conn.Receive(resptest.Timeout)
	if err != nil {
		return fmt.Errorf("acquire with WAIT %d: %w", wait, err)
	}
	if reply == nil {
		return nil
	}
	grant, err := resptest.AsGrant(reply)
	if err != nil || len(grant.Slots) == 0 {
		return fmt.Errorf("got %v, want a grant with its slots", reply)
	}
	c.checker.granted(g, grant.Slots)
	return c.hold(g, lease)
}

// hold keeps a grant briefly, and then releases or abandons it.
func (c *randomClient) hold(g *heldGrant, lease time.Duration) error {
	<-time.After(time.Duration(c.random.IntN(4)) * time.Millisecond)
	switch c.random.IntN(10) {
	case 0: // let the lease expire
		c.checker.mu.Lock()
		c.checker.dropped++
		c.checker.mu.Unlock()
		c.hangUp()
		return nil
	case 1:
		since := time.Now()
		reply, err := c.conn.Do("SEM.RENEW", "pool", g.holder, "LEASE", lease.Milliseconds())
		if err != nil {
			return err
		}
		if reply == lease.Milliseconds() {
			c.checker.renewed(g, since.Add(lease))
		}
	}
	until := g.until
	c.checker.releasing(g)
	reply, err := c.conn.Do("SEM.RELEASE", "pool", g.holder)
	if err != nil {
		return err
	}
	if reply != int64(1) && time.Now().Before(until) {
		return fmt.Errorf("release of %s within its lease: got %v, want 1", g.holder, reply)
	}
	return nil
}
