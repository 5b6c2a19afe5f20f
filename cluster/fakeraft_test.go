package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/semaphore"
)

// fakeRaft runs a node on a log that the test controls. Entries commit at once. After hold, they stay pending
// until the test commits or fails them. It runs in a synctest bubble.
type fakeRaft struct {
	t     *testing.T
	cfg   Config
	node  *Node
	stop  func()
	peers fakePeers

	leads atomic.Bool
	term  atomic.Uint64
	asked atomic.Int64 // calls of State

	mu        sync.Mutex // also keeps entries apart while they are applied
	log       []*fakeEntry
	undecided []*fakeEntry
	proposed  []time.Time
	held      bool
	marks     int // entries that ask for a checksum
}

type fakeEntry struct {
	term   uint64
	data   []byte
	future *fakeFuture
}

// withLeader runs a test with a node that leads.
func withLeader(t *testing.T, test func(*testing.T, *fakeRaft)) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeRaft{t: t, cfg: testConfig(t.TempDir())}
		c.cfg.PeerListen = "in memory"
		c.start()
		t.Cleanup(func() { c.stop() })
		c.elect()
		test(t, c)
	})
}

// start starts a new process that replays the log.
func (c *fakeRaft) start() {
	n := bareNode(c.cfg, "a")
	n.proposer.raft, n.peers = c, c.peers
	for _, e := range c.log {
		n.stateMachine.Apply(&raft.Log{Data: e.data, Term: e.term})
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.enforceDeadlines(ctx) })
	c.node = n
	c.stop = func() {
		cancel()
		n.wg.Wait()
		n.Halt()
		for _, e := range c.pending() {
			c.fail(e, raft.ErrRaftShutdown)
		}
	}
}

// restart crashes the process and starts a new one.
func (c *fakeRaft) restart() {
	c.leads.Store(false)
	c.stop()
	c.start()
}

// elect makes the node the leader of a new term.
func (c *fakeRaft) elect() {
	c.term.Add(1)
	c.leads.Store(true)
	c.node.proposer.wake()
	time.Sleep(termStartRetry)
	synctest.Wait()
}

// The node's view of Raft.

func (c *fakeRaft) State() raft.RaftState {
	c.asked.Add(1)
	if c.leads.Load() {
		return raft.Leader
	}
	return raft.Follower
}

func (c *fakeRaft) CurrentTerm() uint64 { return c.term.Load() }

func (c *fakeRaft) ApplyLog(l raft.Log, _ time.Duration) raft.ApplyFuture {
	e := &fakeEntry{term: c.term.Load(), data: l.Data, future: &fakeFuture{done: make(chan struct{})}}
	c.mu.Lock()
	defer c.mu.Unlock()
	if string(l.Extensions) == checksumMark {
		c.marks++
	}
	c.proposed = append(c.proposed, time.Now())
	c.undecided = append(c.undecided, e)
	if !c.held {
		c.commitPending()
	}
	return e.future
}

// commitPending commits the pending entries in order.
func (c *fakeRaft) commitPending() {
	for _, e := range c.undecided {
		e.future.resolve(c.commit(e), nil)
	}
	c.undecided = nil
}

func (c *fakeRaft) commit(e *fakeEntry) any {
	c.log = append(c.log, e)
	return c.node.stateMachine.Apply(&raft.Log{Index: uint64(len(c.log)), Data: e.data, Term: e.term})
}

// hold keeps future proposals pending.
func (c *fakeRaft) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = true
}

// release commits the pending entries and undoes hold.
func (c *fakeRaft) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = false
	c.commitPending()
}

// pending returns the pending entries.
func (c *fakeRaft) pending() []*fakeEntry {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.undecided)
}

// next returns the only pending entry.
func (c *fakeRaft) next() *fakeEntry {
	c.t.Helper()
	entries := c.pending()
	if len(entries) != 1 {
		c.t.Fatalf("%d entries are undecided, want 1", len(entries))
	}
	return entries[0]
}

// succeed commits the only pending entry.
func (c *fakeRaft) succeed() {
	c.t.Helper()
	c.next()
	c.flush()
}

// flush commits the pending entries, but not later ones.
func (c *fakeRaft) flush() {
	synctest.Wait()
	c.mu.Lock()
	c.commitPending()
	c.mu.Unlock()
	synctest.Wait()
}

// commitStale commits the only pending entry under a later term than the node thought.
func (c *fakeRaft) commitStale() {
	c.t.Helper()
	c.next().term = c.term.Add(1)
	c.flush()
}

// fail resolves an entry's future with an error.
func (c *fakeRaft) fail(e *fakeEntry, err error) {
	c.mu.Lock()
	c.undecided = slices.DeleteFunc(c.undecided, func(other *fakeEntry) bool { return other == e })
	c.mu.Unlock()
	e.future.resolve(nil, err)
	synctest.Wait()
}

// lose ends the leadership under which an entry was proposed; the entry's outcome is unknown.
func (c *fakeRaft) lose(e *fakeEntry) {
	c.leads.Store(false)
	c.fail(e, raft.ErrLeadershipLost)
}

// arrive puts an entry that was lost into the log after all.
func (c *fakeRaft) arrive(e *fakeEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.commit(e)
}

// entries returns when entries were proposed, since the moment given.
func (c *fakeRaft) entries(since time.Time) []time.Time {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.proposed, func(at time.Time) bool { return at.After(since) })
	if i < 0 {
		return nil
	}
	return slices.Clone(c.proposed[i:])
}

// send calls Do in the background.
func (c *fakeRaft) send(requests ...semaphore.Request) <-chan []semaphore.Reply {
	replies := make(chan []semaphore.Reply, 1)
	go func() { replies <- c.node.Do(requests) }()
	synctest.Wait()
	return replies
}

func (c *fakeRaft) do(request semaphore.Request) any {
	c.t.Helper()
	reply := (<-c.send(request))[0]
	if reply.Err != nil {
		c.t.Fatalf("%#v: %v", request, reply.Err)
	}
	return reply.Value
}

// grant acquires a permit of "k".
func (c *fakeRaft) grant(holder string) *semaphore.Grant {
	c.t.Helper()
	return c.granted(semaphore.Reply{Value: c.do(forHolder(holder, 0))})
}

// enqueue queues a waiter for "k".
func (c *fakeRaft) enqueue(holder string) *semaphore.Waiting {
	c.t.Helper()
	w, ok := c.do(forHolder(holder, time.Minute)).(*semaphore.Waiting)
	if !ok {
		c.t.Fatalf("%s is not queued", holder)
	}
	return w
}

func (c *fakeRaft) granted(reply semaphore.Reply) *semaphore.Grant {
	c.t.Helper()
	g, ok := reply.Value.(*semaphore.Grant)
	if !ok {
		c.t.Fatalf("got %v, want a grant", reply)
	}
	return g
}

// uncertain commits requests only after their client got UNCERTAIN.
func (c *fakeRaft) uncertain(requests ...semaphore.Request) {
	c.t.Helper()
	c.hold()
	for _, reply := range <-c.send(requests...) {
		if !errors.Is(reply.Err, semaphore.Uncertain("")) {
			c.t.Fatalf("got %v, want UNCERTAIN", reply)
		}
	}
	c.release()
	synctest.Wait()
}

// want checks the counters of "k".
func (c *fakeRaft) want(when string, holders, waiters, disconnected int64) {
	c.t.Helper()
	info := c.do(semaphore.Inspect{Key: "k"}).(*semaphore.Info)
	if info.Holders != holders || info.Waiters != waiters || info.LostNodeWaiters != disconnected {
		c.t.Fatalf("%s: %d holders, %d waiters, %d of them disconnected; want %d, %d, %d",
			when, info.Holders, info.Waiters, info.LostNodeWaiters, holders, waiters, disconnected)
	}
}

// capacity creates "k".
func (c *fakeRaft) capacity(n int64) {
	c.t.Helper()
	c.do(semaphore.Create{Key: "k", Capacity: n})
}

// forHolder asks for a permit of "k" that lasts for longer than any test.
func forHolder(holder string, wait time.Duration) semaphore.Acquire {
	return semaphore.Acquire{Key: "k", Holder: holder, Permits: 1, Lease: 24 * time.Hour, Wait: wait}
}

// wantNoReply fails the test if a reply has arrived.
func wantNoReply[T any](t *testing.T, replies <-chan T) {
	t.Helper()
	synctest.Wait()
	select {
	case got := <-replies:
		t.Fatalf("got %v, want no answer so far", got)
	default:
	}
}
