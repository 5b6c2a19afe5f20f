package redisold

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/trial"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/tests/redisd"
)

// replicated asks for one replica's word before anything counts.
func replicated(c *Config) {
	c.Link.Replicas, c.Link.ReplicaTimeout = 1, 300*time.Millisecond
}

// replicaOf starts a server that follows another.
func replicaOf(t testing.TB, r *redisd.Server) *redisd.Server {
	t.Helper()
	replica := redisd.Run(t)
	host, port, _ := net.SplitHostPort(r.Addr)
	ask(t, replica, "REPLICAOF", host, port)
	trial.Until(t, "replicated", func() bool { return ask(t, r, "WAIT", 1, 100) == int64(1) })
	return replica
}

// holdReplicated makes a semaphore of one permit, which a holds with the word of a replica.
func holdReplicated(t testing.TB, e *Engine) *semaphore.Grant {
	t.Helper()
	var g *semaphore.Grant
	trial.Until(t, "a grant with a replica", func() bool {
		held := gate("k", "a", 1, 0)
		held.Lease = time.Hour
		g, _ = one(e, held).Value.(*semaphore.Grant)
		return g != nil
	})
	return g
}

func TestAGrantThatReplicasDoNotKnowOfIsGivenBack(t *testing.T) {
	r := redisd.Run(t, "--repl-diskless-sync-delay", "0")
	e := openEngine(t, r, replicated)
	replica := replicaOf(t, r)
	holdReplicated(t, e)
	w := wait(t, e, "b", time.Minute)
	if err := replica.Pause(); err != nil {
		t.Fatal(err)
	}
	if got := one(e, semaphore.Release{Key: "k", Holder: "a"}); got.Value != nil || !errors.Is(got.Err, semaphore.Uncertain("")) {
		t.Errorf("release without a replica: got %v, %v, want UNCERTAIN: it took effect, and may be lost", got.Value, got.Err)
	}
	refusedWith(t, "hand-over without a replica", <-w.Done, semaphore.CodeDown)
	refusedWith(t, "grant without a replica", one(e, gate("k", "c", 1, 0)), semaphore.CodeDown)
	if got := ledger(t, r); got != [2]any{int64(1), int64(0)} {
		t.Errorf("free, held: got %v, want 1, 0: what was not told was taken back", got)
	}
	if err := replica.Resume(); err != nil {
		t.Fatal(err)
	}
	trial.Until(t, "granted again", func() bool {
		return one(e, semaphore.Acquire{Key: "k", Holder: "d", Permits: 1}).Value != nil
	})
}

func TestReadsNeedNoReplicas(t *testing.T) {
	r := redisd.Run(t, "--repl-diskless-sync-delay", "0")
	e := openEngine(t, r, replicated)
	replica := replicaOf(t, r)
	g := holdReplicated(t, e)
	if err := replica.Pause(); err != nil {
		t.Fatal(err)
	}
	check := semaphore.Check{Key: "k", Holder: "a", Token: g.Token}
	mixed := e.Do([]semaphore.Request{check, semaphore.Renew{Key: "k", Holder: "a"}, semaphore.Inspect{Key: "k"}})
	if got := mixed[0]; got.Value != semaphore.Number(1) {
		t.Errorf("check beside a renewal: got %v, %v, want 1", got.Value, got.Err)
	}
	if !errors.Is(mixed[1].Err, semaphore.Uncertain("")) {
		t.Errorf("renewal: got %v, %v, want UNCERTAIN", mixed[1].Value, mixed[1].Err)
	}
	if i, ok := mixed[2].Value.(*semaphore.Info); !ok || i.InUse != 1 {
		t.Errorf("info: got %v, %v, want one permit in use", mixed[2].Value, mixed[2].Err)
	}
	if got := one(e, check); got.Value != semaphore.Number(1) {
		t.Errorf("check: got %v, %v, want 1", got.Value, got.Err)
	}
	if err := replica.Resume(); err != nil {
		t.Fatal(err)
	}
}
