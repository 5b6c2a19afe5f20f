package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// errUncertain stands for UNCERTAIN, the only error that a leadership transfer may cause.
var errUncertain = errors.New("the outcome of a request is uncertain")

// missedElection matches the errors of a transfer whose target has stalled for an election timeout.
var missedElection = regexp.MustCompile(`UNCERTAIN|was elected instead`)

// awaitTransfer makes the target the leader. It repeats SEM.NODE TRANSFER only if the target misses its election, which
// happens on a busy machine.
func awaitTransfer(t *testing.T, via *testserver.Node, target string) {
	t.Helper()
	reply, err := via.Query("SEM.NODE", "TRANSFER", target)
	if err != nil && missedElection.MatchString(err.Error()) {
		t.Logf("repeating the transfer: %v", err)
		testutil.Await(t, func() error { // any error can occur until the cluster has a leader again
			reply, err = via.Query("SEM.NODE", "TRANSFER", target)
			return err
		})
	}
	if err != nil || fmt.Sprint(reply) != "OK" {
		t.Fatalf("SEM.NODE TRANSFER %s: got %v, %v, want OK", target, reply, err)
	}
}

// CLUSTERDOWN fails this test, because nodes must hold requests until there is a new leader.
func TestClusterAnswersDuringLeadershipTransfers(t *testing.T) {
	t.Parallel()
	const (
		minTransfers = 6
		minRounds    = 3 // that are not uncertain
	)
	cluster := testserver.StartCluster(t, 3)
	transfers := transferRepeatedly(t, cluster.Nodes)

	deadline := time.Now().Add(4 * testutil.Timeout)
	complete := 0
	for i := 0; transfers.Load() < minTransfers || complete < minRounds; i++ {
		if time.Now().After(deadline) {
			t.Fatalf("got %d transfers and %d complete rounds, want %d and %d", transfers.Load(), complete, minTransfers, minRounds)
		}

		r := &transferRound{nodes: cluster.Nodes, key: fmt.Sprint("round ", i), number: i}
		err := r.run()
		if errors.Is(err, errUncertain) {
			continue
		}
		noError(t, err)
		complete++
	}
}

// transferRepeatedly asks the nodes in turn to transfer the leadership, until the test ends. It counts the successes.
func transferRepeatedly(t *testing.T, nodes testserver.Nodes) *atomic.Int64 {
	var transfers atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-t.Context().Done():
				return
			case <-time.After(time.Second):
			}

			_, err := nodes[i%len(nodes)].Query("SEM.NODE", "TRANSFER")
			if err == nil {
				transfers.Add(1)
			} else if _, refused := errors.AsType[resptest.Error](err); refused {
				t.Logf("transfer: %v", err)
			} else {
				t.Errorf("transfer: %v", err)
			}
		}
	})
	return &transfers
}

// transferRound runs each command against a new semaphore.
type transferRound struct {
	nodes  testserver.Nodes
	key    string
	number int
}

// dialNth connects to a node. The nodes rotate from round to round.
func (r *transferRound) dialNth(i int) *resptest.Client {
	return r.nodes[(r.number+i)%len(r.nodes)].Dial()
}

// do runs a command on the round's semaphore.
func (r *transferRound) do(c *resptest.Client, command string, args ...any) (any, error) {
	reply, err := c.Do(append([]any{command, r.key}, args...)...)
	if e, ok := reply.(resptest.Error); ok && e.Code() == "UNCERTAIN" {
		return nil, errUncertain
	}
	return reply, err
}

// step is a command and its expected reply or error code.
type step struct {
	want any
	args []any
}

func (r *transferRound) steps(c *resptest.Client, steps ...step) error {
	for _, s := range steps {
		got, err := r.do(c, s.args[0].(string), s.args[1:]...)
		if err != nil {
			return fmt.Errorf("%s: %v: %w", r.key, s.args, err)
		}
		if e, ok := got.(resptest.Error); ok {
			got = e.Code()
		}
		if fmt.Sprint(got) != fmt.Sprint(s.want) {
			return fmt.Errorf("%s: %v: got %v, want %v", r.key, s.args, got, s.want)
		}
	}
	return nil
}

func (r *transferRound) acquire(c *resptest.Client, args ...any) (resptest.Grant, error) {
	reply, err := r.do(c, "SEM.ACQUIRE", args...)
	if err != nil {
		return resptest.Grant{}, fmt.Errorf("%s: acquire %v: %w", r.key, args, err)
	}
	g, err := resptest.AsGrant(reply)
	if err != nil {
		return resptest.Grant{}, fmt.Errorf("%s: acquire %v: %w", r.key, args, err)
	}
	return g, nil
}

func (r *transferRound) run() error {
	a, b, c := r.dialNth(0), r.dialNth(1), r.dialNth(2)
	defer func() { _, _, _ = a.Close(), b.Close(), c.Close() }()
	if err := r.steps(a, step{"OK", []any{"SEM.CREATE", 2, "LEASE", 600_000}}); err != nil {
		return err
	}
	first, err := r.acquire(a, "HOLDER", "a")
	if err != nil {
		return err
	}
	again, err := r.acquire(b, "HOLDER", "a")
	if err != nil {
		return err
	}
	if again.Token != first.Token || again.Slot != first.Slot || !again.Replayed {
		return fmt.Errorf("%s: got %+v through another node, want %+v again", r.key, again, first)
	}
	err = r.steps(b,
		step{"OK", []any{"SEM.CREATE", 2}}, step{"CONFLICT", []any{"SEM.CREATE", 3}},
		step{"CONFLICT", []any{"SEM.ACQUIRE", "HOLDER", "a", "PERMITS", 2}}, step{"TOOMANY", []any{"SEM.ACQUIRE", "PERMITS", 3}},
		step{nil, []any{"SEM.ACQUIRE", "HOLDER", "b", "PERMITS", 2}}, step{nil, []any{"SEM.ACQUIRE", "HOLDER", "b", "PERMITS", 2, "WAIT", 50}},
		step{1, []any{"SEM.CHECK", "a", first.Token}}, step{0, []any{"SEM.CHECK", "a", first.Token + 1}},
		step{700_000, []any{"SEM.RENEW", "a", "LEASE", 700_000, "TOKEN", first.Token}}, step{0, []any{"SEM.RENEW", "unknown"}},
		step{0, []any{"SEM.RECONCILE"}}, step{"INUSE", []any{"SEM.DELETE"}}, step{"[1 1 0]", []any{"SEM.RESIZE", 1}},
	)
	if err != nil {
		return err
	}
	return r.handOver(a, b, c, first)
}

// handOver queues waiters on two nodes and releases the permit on the third.
func (r *transferRound) handOver(a, b, c *resptest.Client, first resptest.Grant) error {
	b.MustSend("SEM.ACQUIRE", r.key, "HOLDER", "waits", "WAIT", 600_000)
	if err := r.awaitWaiters(c, 1); err != nil {
		return err
	}
	a.MustSend("SEM.ACQUIRE", r.key, "HOLDER", "leaves", "WAIT", 600_000)
	if err := r.awaitWaiters(c, 2); err != nil {
		return err
	}
	err := r.steps(c,
		step{1, []any{"SEM.CANCEL", "leaves"}}, step{0, []any{"SEM.CANCEL", "leaves"}},
		step{1, []any{"SEM.RELEASE", "a", "TOKEN", first.Token}}, step{0, []any{"SEM.RELEASE", "a"}},
	)
	if err != nil {
		return err
	}
	if left, err := a.Receive(resptest.Timeout); err != nil || left != nil {
		return fmt.Errorf("%s: got %v and %v for the canceled waiter, want null", r.key, left, err)
	}
	reply, err := b.Receive(resptest.Timeout)
	if err != nil {
		return fmt.Errorf("%s: waiter: %w", r.key, err)
	}
	second, err := resptest.AsGrant(reply)
	if err != nil {
		return fmt.Errorf("%s: waiter: %w", r.key, err)
	}
	if second.Token <= first.Token || second.Slot != first.Slot {
		return fmt.Errorf("%s: got %+v after %+v, want a larger token in its slot", r.key, second, first)
	}
	return r.steps(a,
		step{0, []any{"SEM.CHECK", "a", first.Token}}, step{1, []any{"SEM.CHECK", "waits", second.Token}},
		step{1, []any{"SEM.RELEASE", "waits"}}, step{1, []any{"SEM.DELETE"}}, step{"NOSEM", []any{"SEM.INFO"}}, step{0, []any{"SEM.DELETE"}},
	)
}

func (r *transferRound) awaitWaiters(c *resptest.Client, n int) error {
	for deadline := time.Now().Add(resptest.Timeout); ; {
		page, err := r.do(c, "SEM.WAITERS")
		if err != nil {
			return err
		}
		parts, ok := page.([]any)
		if !ok || len(parts) != 2 {
			return fmt.Errorf("%s: SEM.WAITERS: got %v, want a page", r.key, page)
		}
		if queue, _ := parts[1].([]any); len(queue) == n {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: got the queue %v, want %d waiters", r.key, parts[1], n)
		}
	}
}
