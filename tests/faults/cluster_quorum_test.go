package faults

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// A waiter with a long WAIT must survive the outage, and get its permit afterwards.
func TestRequestsFailPromptlyWithoutQuorum(t *testing.T) {
	t.Parallel()
	const (
		hold      = 2 * time.Second
		shortWait = 3 * time.Second
		longWait  = 10 * time.Minute
	)
	for name, test := range map[string]struct {
		followerSurvives bool
		disable          func(*testserver.Node)
	}{
		"leader, others killed":   {disable: (*testserver.Node).Kill},
		"leader, others paused":   {disable: (*testserver.Node).Pause},
		"follower, others killed": {disable: (*testserver.Node).Kill, followerSurvives: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3, "--hold", hold.String())
			survivor := cluster.Leader()
			if test.followerSurvives {
				survivor = cluster.Followers()[0]
			}
			others := cluster.Without(survivor)

			c := survivor.Dial()
			c.Want("OK", "SEM.CREATE", "pool", 1)
			held := c.Acquire("pool", "HOLDER", "a", "LEASE", longWait.Milliseconds())
			patient := survivor.Dial()
			patient.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "patient", "WAIT", longWait.Milliseconds())
			c.AwaitQueue("pool", "patient")
			impatient := sendPending(survivor, shortWait, "SEM.ACQUIRE", "pool", "HOLDER", "impatient", "WAIT", shortWait.Milliseconds())
			c.AwaitQueue("pool", "patient", "impatient")

			sendEachCommand := func(waiter string) []pendingRequest {
				var all []pendingRequest
				for _, args := range [][]any{
					{"SEM.ACQUIRE", "pool", "HOLDER", "b"},
					{"SEM.ACQUIRE", "new", "CAPACITY", 1},
					{"SEM.RENEW", "pool", "a"},
					{"SEM.RELEASE", "pool", "b"},
					{"SEM.CHECK", "pool", "a", held.Token},
					{"SEM.CREATE", "other", 1},
					{"SEM.CANCEL", "pool", "b"},
					{"SEM.RESIZE", "pool", 1},
					{"SEM.RECONCILE", "pool"},
					{"SEM.DELETE", "other"},
					{"SEM.INFO", "pool"},
					{"SEM.HOLDERS", "pool"},
					{"SEM.WAITERS", "pool"},
					{"SEM.SCAN", 0},
				} {
					all = append(all, sendPending(survivor, hold, args...))
				}
				return append(all, sendPending(survivor, time.Second, "SEM.ACQUIRE", "pool", "HOLDER", waiter, "WAIT", 1000))
			}

			// The survivor has not noticed the fault yet, so the early requests may reach a log.
			for _, n := range others {
				test.disable(n)
			}
			early := sendEachCommand("early")

			// Once it knows that there is no leader, it can promise that a request has no effect.
			survivor.AwaitRaft("no leader", func(s testserver.RaftStatus) bool { return s.Leader == "" })
			late := sendEachCommand("late")
			late = append(late, sendPending(survivor, hold, "SEM.ACQUIRE", "pool", "WAIT", longWait.Milliseconds()))

			for _, request := range early {
				request.wantReply("CLUSTERDOWN", "UNCERTAIN")
			}
			impatient.wantReply("UNCERTAIN", nil) // null if it timed out before the quorum was lost
			for _, request := range late {
				request.wantReply("CLUSTERDOWN")
			}
			c.Want("PONG", "PING")
			awaitNotReady(c, "")

			others[0].Resume()
			others[0].Start()
			cluster.Leader()
			c.Want(1, "SEM.CHECK", "pool", "a", held.Token)
			c.Want(1, "SEM.RELEASE", "pool", "a", "TOKEN", held.Token)
			if g := patient.Granted(); g.Token <= held.Token {
				t.Errorf("got token %d after %d, want a larger one", g.Token, held.Token)
			}
			c.AwaitQueue("pool") // requests that got UNCERTAIN have left the queue
		})
	}
}

// Three machines start from an image in which a server has run, and cannot reach each other at first.
func TestCopiesOfASingleNodeStopWhenTheyMeet(t *testing.T) {
	t.Parallel()
	image := testserver.Config{NoRace: true}.Start(t)
	image.Stop()
	cluster := testserver.Config{NetworkFaults: true, NoRace: true}.NewCluster(t, 3)
	for _, n := range cluster.Nodes {
		noError(t, os.CopyFS(n.DataDir, os.DirFS(image.DataDir)))
	}

	cluster.Network.Set(netfault.Rule{Cut: true}, netfault.All(3)...)
	cluster.Start()
	for _, n := range cluster.Nodes {
		n.AwaitLog("fewer voters than --bootstrap-expect")
	}

	cluster.Network.Heal()
	testutil.Until(t, "at most one copy runs", func() bool { return len(cluster.Running()) <= 1 })
	stopped := slices.DeleteFunc(slices.Clone(cluster.Nodes), (*testserver.Node).Running)
	for _, n := range stopped {
		n.AwaitFailure("a copy of its data directory is in use")
	}
	cluster.Kill() // the last copy may be about to stop too
}

// pendingRequest is a request that has been sent, and whose reply is due after a timeout.
type pendingRequest struct {
	*resptest.Client
	args    []any
	sent    time.Time
	timeout time.Duration // WAIT or --hold
}

// sendPending sends a request on a new connection.
func sendPending(n *testserver.Node, timeout time.Duration, args ...any) pendingRequest {
	r := pendingRequest{Client: n.Dial(), args: args, sent: time.Now(), timeout: timeout}
	r.MustSend(args...)
	return r
}

// wantReply checks that the reply is one of the allowed error codes or values, and at most a second late.
func (r pendingRequest) wantReply(allowed ...any) {
	r.Helper()
	got := r.MustReceive()
	took := time.Since(r.sent)
	if rejection, ok := got.(resptest.Error); ok {
		got = rejection.Code()
	}

	if !slices.Contains(allowed, got) {
		r.Errorf("%v: got %v, want one of %v", r.args, got, allowed)
	}
	if latest := r.timeout + time.Second + slack; took < r.timeout || took > latest {
		r.Errorf("%v: the reply took %v, want %v to %v", r.args, took, r.timeout, latest)
	}
}
