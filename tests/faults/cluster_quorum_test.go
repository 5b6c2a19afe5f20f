package faults

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestRequestsFailPromptlyWithoutQuorum(t *testing.T) {
	for name, disable := range map[string]func(*testserver.Node){
		"nodes killed": (*testserver.Node).Kill,
		"nodes paused": (*testserver.Node).Pause,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withoutQuorum(t, disable)
		})
	}
}

func withoutQuorum(t *testing.T, disable func(*testserver.Node)) {
	const hold, wait = 2 * time.Second, 3 * time.Second
	cluster := startCluster(t, 3, "--hold", hold.String())
	survivor := cluster.Leader()
	c := survivor.Dial()
	c.Want("OK", "SEM.CREATE", "lock", 1)
	g := c.Acquire("lock", "HOLDER", "a", "LEASE", 60_000)
	before := survivor.Dial()
	before.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "before", "WAIT", wait.Milliseconds())
	start := time.Now()
	c.AwaitQueue("lock", "before")

	for _, n := range cluster.Without(survivor) {
		disable(n)
	}

	pending := []pendingRequest{{before, wait, start, "existing waiter"}}
	for desc, args := range map[string][]any{
		"acquire": {"SEM.ACQUIRE", "lock", "HOLDER", "b"}, "renew": {"SEM.RENEW", "lock", "a", "LEASE", 60_000},
		"release": {"SEM.RELEASE", "lock", "b"}, "check": {"SEM.CHECK", "lock", "a", g.Token}, "info": {"SEM.INFO", "lock"},
		"create": {"SEM.CREATE", "window", 1}, "waiters": {"SEM.WAITERS", "lock"},
	} {
		req := pendingRequest{survivor.Dial(), hold, time.Now(), desc}
		req.MustSend(args...)
		pending = append(pending, req)
	}
	waiting := pendingRequest{survivor.Dial(), wait, time.Now(), "new waiter"}
	waiting.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "c", "WAIT", wait.Milliseconds())
	for _, req := range append(pending, waiting) {
		req.expectFailure()
	}
	awaitHealth(t, survivor, "CLUSTERDOWN")

	for _, n := range cluster.Without(survivor) {
		n.Resume()
		n.Launch()
	}
	cluster.Leader()
	c.Want(1, "SEM.CHECK", "lock", "a", g.Token)
	c.Want(1, "SEM.RELEASE", "lock", "a")
	c.Acquire("lock", "HOLDER", "d", "WAIT", 20_000)
}

// pendingRequest is a request whose reply has a deadline.
type pendingRequest struct {
	*resptest.Client
	within time.Duration
	start  time.Time
	desc   string
}

// expectFailure checks that the reply is null, CLUSTERDOWN or UNCERTAIN, and at most a second late.
func (r pendingRequest) expectFailure() {
	r.Helper()
	got, err := r.Receive(resptest.Timeout)
	took := time.Since(r.start)
	if err != nil {
		r.Errorf("%s: got %v after %v, want a reply", r.desc, err, took)
		return
	}
	replyErr, isError := got.(resptest.Error)
	if got != nil && (!isError || replyErr.Code() != "CLUSTERDOWN" && replyErr.Code() != "UNCERTAIN") {
		r.Errorf("%s: got %v, want CLUSTERDOWN, UNCERTAIN or null", r.desc, got)
	}
	if upper := r.within + time.Second + slack; took > upper {
		r.Errorf("%s: reply took %v, want at most %v", r.desc, took, upper)
	}
}
