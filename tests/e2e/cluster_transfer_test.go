package e2e

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	transferInterval        = 2 * time.Second
	transferTestTime        = 15 * time.Second
	minTransfers, minRounds = 2, 3
)

// errUncertain stands for UNCERTAIN, the only error that a leadership transfer may cause.
var errUncertain = errors.New("the outcome of a request is uncertain")

// CLUSTERDOWN fails this test, because nodes must hold requests until there is a new leader.
func TestClusterAnswersDuringLeadershipTransfers(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	done, moves := make(chan struct{}), make(chan int, 1)
	go func() { moves <- transferRepeatedly(t, cluster.Addrs(), done) }()

	rounds, uncertain, longest := 0, 0, time.Duration(0)
	for began := time.Now(); time.Since(began) < transferTestTime || rounds < minRounds; rounds++ {
		r := &transferRound{nodes: cluster.Nodes, key: fmt.Sprint("round ", rounds), number: rounds}
		err := r.run()
		longest = max(longest, r.longest)
		if errors.Is(err, errUncertain) {
			uncertain++
		} else if err != nil {
			t.Error(err)
			break
		}
	}
	close(done)
	moved := <-moves
	t.Logf("%d rounds, %d of them uncertain, while leadership moved %d times; the longest request took %v", rounds, uncertain, moved, longest)
	if moved < minTransfers || rounds-uncertain < minRounds {
		t.Errorf("got %d transfers and %d complete rounds, want at least %d and %d", moved, rounds-uncertain, minTransfers, minRounds)
	}
}

// transferRepeatedly transfers leadership until stop is closed, and returns the number of transfers.
func transferRepeatedly(t *testing.T, addrs []string, stop <-chan struct{}) (moved int) {
	tick := time.NewTicker(transferInterval)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-stop:
			return moved
		case <-tick.C:
		}
		c, err := resptest.Dial(addrs[i%len(addrs)])
		if err != nil {
			t.Errorf("transfer: %v", err)
			return moved
		}
		reply, err := c.Do("SEM.NODE", "TRANSFER")
		_ = c.Close()
		switch _, refused := reply.(resptest.Error); {
		case err != nil:
			t.Errorf("transfer: %v", err)
			return moved
		case refused:
			t.Logf("transfer: %v", reply)
		default:
			moved++
		}
	}
}

// transferRound runs each command against a new semaphore.
type transferRound struct {
	nodes   testserver.Nodes
	key     string
	number  int
	longest time.Duration
}

// dialNth connects to a node. The nodes rotate from round to round.
func (r *transferRound) dialNth(i int) *resptest.Client {
	return r.nodes[(r.number+i)%len(r.nodes)].Dial()
}

// do runs a command on the round's semaphore.
func (r *transferRound) do(c *resptest.Client, command string, args ...any) (any, error) {
	began := time.Now()
	reply, err := c.Do(append([]any{command, r.key}, args...)...)
	r.longest = max(r.longest, time.Since(began))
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
