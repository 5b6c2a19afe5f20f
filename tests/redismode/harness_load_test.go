package redismode

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// loadConfig describes clients that acquire and release k in a loop.
type loadConfig struct {
	capacity int64
	clients  int
	permits  int64 // per acquire; default 1
	noPause  bool  // release at once instead of after a millisecond
	retry    bool  // expect outages of Redis or of a server; otherwise every error fails the test
	lossy    bool  // Redis may lose acknowledged writes, and so exceed the capacity
}

// load is a running set of clients. It fails the test if they ever hold more than the capacity.
type load struct {
	loadConfig
	t                 *testing.T
	grants, rawGrants atomic.Int64
	held              atomic.Int64
	stopped           atomic.Bool
	wg                sync.WaitGroup
}

// startLoad creates k and starts the clients. Each client sends its requests to the servers in turn.
func startLoad(t *testing.T, servers []*server, cfg loadConfig) *load {
	t.Helper()
	cfg.permits = max(cfg.permits, 1)
	l := &load{loadConfig: cfg, t: t}
	t.Cleanup(l.stop) // runs after the connections are closed, which unblocks the clients
	servers[0].dial().Want("OK", "SEM.CREATE", "k", cfg.capacity)
	for i := range cfg.clients {
		c := &loadClient{load: l, next: i}
		for _, s := range servers {
			c.conns = append(c.conns, s.dial().Conn)
		}
		l.loop(fmt.Sprint("client", i), c.acquireAndRelease)
	}
	return l
}

// addRawClients starts n raw clients that compete for the same permits.
func (l *load) addRawClients(r *redisd.Server, n int) {
	for i := range n {
		c := dialRaw(l.t, r)
		l.loop(fmt.Sprint("raw", i), func(holder string) error {
			if err := c.acquire(holder, time.Hour); err != nil {
				return err
			}
			l.rawGrants.Add(1)
			l.use(1)
			return c.release(holder)
		})
	}
}

// loop starts a goroutine that calls step with a new holder ID each time, until the load stops.
func (l *load) loop(name string, step func(holder string) error) {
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

// use simulates the work that permits protect.
func (l *load) use(permits int64) {
	if held := l.held.Add(permits); held > l.capacity && !l.lossy {
		l.t.Errorf("%d permits are held, want at most %d", held, l.capacity)
	}
	if !l.noPause {
		time.Sleep(time.Millisecond)
	}
	l.held.Add(-permits)
}

// awaitGrants waits until the servers have made n more grants.
func (l *load) awaitGrants(n int64) {
	l.t.Helper()
	l.awaitIncrease(&l.grants, n)
}

func (l *load) awaitIncrease(grants *atomic.Int64, n int64) {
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

// stop waits until every client has been granted its last acquire and has released it.
func (l *load) stop() {
	l.stopped.Store(true)
	l.wg.Wait()
}

// loadClient is one client of a load, with a connection to each server.
type loadClient struct {
	*load
	conns []*resptest.Conn
	next  int
}

func (c *loadClient) acquireAndRelease(holder string) error {
	lease := forever
	if c.lossy {
		lease = 1000 // frees a permit whose release was lost
	}
	reply, _, err := c.do("SEM.ACQUIRE", "k", "HOLDER", holder, "PERMITS", c.permits, "WAIT", forever, "LEASE", lease)
	if err == nil {
		_, err = resptest.AsGrant(reply)
	}
	if err != nil {
		return fmt.Errorf("acquire %s: %w", holder, err)
	}
	c.grants.Add(1)
	c.use(c.permits)
	reply, uncertain, err := c.do("SEM.RELEASE", "k", holder)
	mayBeGone := uncertain || c.lossy
	if reply == int64(1) || (reply == int64(0) && mayBeGone) {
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
		served := err == nil && !unavailable(reply) && !resptest.IsError(reply, "SHUTDOWN")
		giveUp := !c.retry || c.t.Failed() || time.Now().After(deadline)
		if served || giveUp {
			return reply, uncertain, err
		}
		uncertain = uncertain || !resptest.IsError(reply, "CLUSTERDOWN")
	}
}
