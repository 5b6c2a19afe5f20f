package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// crashRounds is how often the node is killed; crashRoundsVariable in the environment overrides it.
	crashRounds         = 15
	crashRoundsVariable = "SEMSERVER_CRASH_ROUNDS"
	// crashSeedVariable in the environment repeats a run.
	crashSeedVariable = "SEMSERVER_CRASH_SEED"
	crashWorkers      = 16
	// maxRoundTime is the longest that a node runs before it is killed.
	maxRoundTime = 400 * time.Millisecond
)

// pools returns the capacities of an uncontended and a contended semaphore.
func pools() map[string]int64 { return map[string]int64{"wide": 100_000, "narrow": 3} }

// The node is killed at random moments under load. A request without a reply may have either outcome.
func TestCrashLosesNothingAcknowledged(t *testing.T) {
	t.Parallel()
	seed := testutil.EnvUint(t, crashSeedVariable, rand.Uint64())
	rounds := testutil.EnvUint(t, crashRoundsVariable, crashRounds)
	t.Logf("seed %d (%s=%d repeats it)", seed, crashSeedVariable, seed)
	random := rand.New(rand.NewPCG(seed, 0))

	n := testserver.Start(t)
	c := n.Dial()
	for key, capacity := range pools() {
		c.Want("OK", "SEM.CREATE", key, capacity)
	}
	ledger := newLedger()
	for round := range rounds {
		loadAndKill(t, n, ledger, random, fmt.Sprint("r", round))
		if t.Failed() {
			t.Fatalf("round %d of seed %d", round, seed)
		}
		n.Start()
		c := n.Dial()
		ledger.verify(c)
		ledger.releaseMost(c)
	}
	t.Logf("%d grants and %d releases were acknowledged over %d kills", ledger.grants, ledger.releases, rounds)
	ledger.drain(t, n.Dial())
}

func loadAndKill(t *testing.T, n *testserver.Node, ledger *ledger, random *rand.Rand, round string) {
	t.Helper()
	var workers sync.WaitGroup
	for i := range crashWorkers {
		conn, err := resptest.Dial(n.Addr)
		if err != nil {
			t.Fatal(err)
		}
		w := &worker{
			conn: conn, ledger: ledger, name: fmt.Sprint(round, "-", i, "-"), waits: i%4 == 0,
			random: rand.New(rand.NewPCG(random.Uint64(), 0)),
		}
		workers.Go(func() {
			if err := w.work(); err != nil {
				t.Error(err)
			}
		})
	}
	workers.Go(func() { snapshotRepeatedly(t, n) })
	<-time.After(time.Duration(random.Int64N(int64(maxRoundTime))))
	n.Kill()
	workers.Wait()
}

// snapshotRepeatedly requests snapshots until the node dies, so that some kills interrupt one.
func snapshotRepeatedly(t *testing.T, n *testserver.Node) {
	conn, err := resptest.Dial(n.Addr)
	if err != nil {
		return // killed already
	}
	defer conn.Close()
	for {
		reply, err := conn.Do("SEM.NODE", "SNAPSHOT")
		if err != nil {
			return
		}
		if refused, ok := reply.(resptest.Error); ok {
			t.Errorf("SEM.NODE SNAPSHOT: %v", refused)
			return
		}
		<-time.After(50 * time.Millisecond)
	}
}

// worker is a client that records its requests and replies in the ledger.
type worker struct {
	conn   *resptest.Conn
	ledger *ledger
	name   string
	waits  bool // uses the contended semaphore
	random *rand.Rand
	next   int
	held   []knownGrant
}

// work sends requests until the connection breaks. It returns only errors that a crash does not explain.
func (w *worker) work() error {
	defer w.conn.Close()
	for {
		var broken bool
		var err error
		switch {
		case len(w.held) > 0 && w.random.IntN(3) == 0:
			broken, err = w.release()
		case len(w.held) > 0 && w.random.IntN(4) == 0:
			broken, err = w.renew()
		default:
			broken, err = w.acquire()
		}
		if broken || err != nil {
			return err
		}
	}
}

func (w *worker) acquire() (broken bool, err error) {
	p := knownGrant{key: "wide", holder: fmt.Sprint(w.name, w.next), permits: 1 + w.random.Int64N(3)}
	w.next++
	args := []any{"LEASE", longLease.Milliseconds()}
	if w.waits {
		p.key, p.permits = "narrow", 1+w.random.Int64N(2)
		args = append(args, "WAIT", 50+w.random.IntN(200))
	}
	p.leaseSince = time.Now()
	w.ledger.markPending(p)
	reply, broken, err := w.do(append([]any{"SEM.ACQUIRE", p.key, "HOLDER", p.holder, "PERMITS", p.permits}, args...)...)
	if broken || err != nil {
		return broken, err
	}
	if reply == nil {
		w.ledger.recordNoGrant(p)
		return false, nil
	}
	g, err := resptest.AsGrant(reply)
	if err != nil {
		return false, err
	}
	p.token, p.slot = g.Token, g.Slot
	w.held = append(w.held, p)
	return false, w.ledger.recordGrant(p)
}

func (w *worker) release() (broken bool, err error) {
	i := w.random.IntN(len(w.held))
	p := w.held[i]
	w.held = append(w.held[:i], w.held[i+1:]...)
	w.ledger.markPending(p)
	reply, broken, err := w.do("SEM.RELEASE", p.key, p.holder, "TOKEN", p.token)
	if broken || err != nil {
		return broken, err
	}
	if reply != int64(1) {
		return false, fmt.Errorf("release of %+v: got %v, want 1", p, reply)
	}
	w.ledger.recordRelease(p)
	return false, nil
}

func (w *worker) renew() (broken bool, err error) {
	p := &w.held[w.random.IntN(len(w.held))]
	since := time.Now()
	reply, broken, err := w.do("SEM.RENEW", p.key, p.holder, "LEASE", longLease.Milliseconds())
	if broken || err != nil {
		return broken, err
	}
	if reply != longLease.Milliseconds() {
		return false, fmt.Errorf("renewal of %+v: got %v, want the whole lease", *p, reply)
	}
	p.leaseSince = since
	return false, w.ledger.recordGrant(*p)
}

// do runs a command. A broken connection is expected, but a timeout is an error.
func (w *worker) do(args ...any) (reply any, broken bool, err error) {
	if err := w.conn.Send(args...); err != nil {
		return nil, true, nil
	}
	reply, err = w.conn.Receive(resptest.Timeout)
	switch {
	case err != nil && os.IsTimeout(err):
		return nil, false, fmt.Errorf("%v: no reply within %v", args, resptest.Timeout)
	case err != nil:
		return nil, true, nil
	}
	if refused, ok := reply.(resptest.Error); ok {
		return nil, false, fmt.Errorf("%v: %w", args, refused)
	}
	return reply, false, nil
}

func TestLeaseContinuesAfterACrash(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	a := n.Dial()
	a.Want("OK", "SEM.CREATE", "pool", 1)
	began := time.Now()
	old := a.Acquire("pool", "HOLDER", "a", "LEASE", 1500)
	n.Kill()

	n.Start()
	b := n.Dial()
	g := b.Acquire("pool", "HOLDER", "b", "WAIT", 60000)
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("a lease of 1.5s expired after %v", took)
	}
	if g.Token <= old.Token {
		t.Errorf("token: got %d, want more than %d", g.Token, old.Token)
	}
}
