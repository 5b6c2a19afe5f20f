package redismode

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// LoadConfig describes clients that acquire and release k in a loop.
type LoadConfig struct {
	Capacity int64
	Clients  int
	Permits  int64 // per acquire; default 1
	NoPause  bool  // release at once instead of after a millisecond
	Retry    bool  // expect outages of Redis or of a server; otherwise every error fails the test
}

// Load is a running set of clients. It fails the test if they ever hold more than the capacity.
type Load struct {
	LoadConfig
	Grants atomic.Int64 // made by the servers

	t         *testing.T
	rawGrants atomic.Int64
	held      atomic.Int64 // permits in use right now
	stopped   atomic.Bool
	wg        sync.WaitGroup
}

// StartLoad creates k and starts the clients. Each client sends its requests to the servers in turn.
func StartLoad(t *testing.T, servers testserver.Nodes, cfg LoadConfig) *Load {
	t.Helper()
	cfg.Permits = max(cfg.Permits, 1)
	l := &Load{LoadConfig: cfg, t: t}
	t.Cleanup(l.Stop) // runs after the connections are closed, which unblocks the clients
	servers[0].Dial().Want("OK", "SEM.CREATE", "k", cfg.Capacity)
	for i := range cfg.Clients {
		c := &loadClient{Load: l, next: i}
		for _, s := range servers {
			c.conns = append(c.conns, s.Dial().Conn)
		}
		l.Loop(fmt.Sprint("client", i), c.acquireAndRelease)
	}
	return l
}

// AddRawClients starts n raw clients that compete for the same permits.
func (l *Load) AddRawClients(r *redisd.Server, n int) {
	for i := range n {
		c := DialRaw(l.t, r)
		l.Loop(fmt.Sprint("raw", i), func(holder string) error {
			if err := c.Take(holder, time.Hour); err != nil {
				return err
			}
			l.rawGrants.Add(1)
			l.Use(1)
			return c.Return(holder)
		})
	}
}

// Loop starts a goroutine that calls step with a new holder ID each time, until the load stops.
func (l *Load) Loop(name string, step func(holder string) error) {
	l.wg.Go(func() {
		for i := 0; !l.stopped.Load(); i++ {
			if err := step(fmt.Sprint(name, ".", i)); err != nil {
				if !l.t.Failed() { // later errors are consequences of the first
					l.t.Error(err)
				}
				return
			}
		}
	})
}

// Use simulates the work that permits protect.
func (l *Load) Use(permits int64) {
	if held := l.held.Add(permits); held > l.Capacity {
		l.t.Errorf("%d permits are held, want at most %d", held, l.Capacity)
	}
	if !l.NoPause {
		time.Sleep(time.Millisecond)
	}
	l.held.Add(-permits)
}

// AwaitGrants waits until the servers have made n more grants.
func (l *Load) AwaitGrants(n int64) {
	l.t.Helper()
	l.awaitIncrease(&l.Grants, n)
}

// AwaitRawGrants waits until the raw clients have taken n more permits.
func (l *Load) AwaitRawGrants(n int64) {
	l.t.Helper()
	l.awaitIncrease(&l.rawGrants, n)
}

func (l *Load) awaitIncrease(grants *atomic.Int64, n int64) {
	l.t.Helper()
	before := grants.Load()
	testutil.Await(l.t, func() error {
		if l.t.Failed() {
			l.t.FailNow()
		}
		if got := grants.Load() - before; got < n {
			return fmt.Errorf("got %d more grants, want %d", got, n)
		}
		return nil
	})
}

// Stop waits until every client has been granted its last acquire and has released it.
func (l *Load) Stop() {
	l.stopped.Store(true)
	l.wg.Wait()
}

// loadClient is one client of a load, with a connection to each server.
type loadClient struct {
	*Load
	conns []*resptest.Conn
	next  int
}

func (c *loadClient) acquireAndRelease(holder string) error {
	reply, _, err := c.do("SEM.ACQUIRE", "k", "HOLDER", holder, "PERMITS", c.Permits, "WAIT", Forever, "LEASE", Forever)
	if err == nil {
		_, err = resptest.AsGrant(reply)
	}
	if err != nil {
		return fmt.Errorf("acquire %s: %w", holder, err)
	}

	c.Grants.Add(1)
	c.Use(c.Permits)

	reply, uncertain, err := c.do("SEM.RELEASE", "k", holder)
	if reply == int64(1) || (reply == int64(0) && uncertain) {
		return nil
	}
	return fmt.Errorf("release %s: got %v, %v, want 1", holder, reply, err)
}

// do runs a command, with retries if the load allows them. It reports whether an earlier attempt may have
// taken effect.
func (c *loadClient) do(command ...any) (reply any, uncertain bool, err error) {
	deadline := time.Now().Add(resptest.Timeout)
	for {
		c.next++
		reply, err = c.conns[c.next%len(c.conns)].Do(command...)
		served := err == nil && !Unavailable(reply) && !resptest.IsError(reply, "SHUTDOWN")
		giveUp := !c.Retry || c.t.Failed() || time.Now().After(deadline)
		if served || giveUp {
			return reply, uncertain, err
		}
		uncertain = uncertain || !resptest.IsError(reply, "CLUSTERDOWN")
	}
}
