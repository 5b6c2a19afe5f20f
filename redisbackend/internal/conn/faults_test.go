package conn

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisKilledUnderLoad(t *testing.T) {
	s, c := openServer(t, redisd.Durable()...)
	load := startLoad(t, c, "n")
	for range 3 {
		must(t, s.Restart())
		load.awaitProgress()
	}
	load.verify(s)
}

func TestFirstCallAfterRedisStopsIsUnavailable(t *testing.T) {
	s, c := openServer(t)
	s.Kill()
	wantOutcome(t, run(c, incr("n")), "unavailable", "")
}

func TestFailedDialsDoNotDelayReconnecting(t *testing.T) {
	s, c := openServer(t)
	s.Kill()
	for range 2 * maxConns {
		wantOutcome(t, Classify(c.Redis().Ping(t.Context()).Err()), "unavailable", "connection refused")
	}
	must(t, s.Start())
	must(t, c.Redis().Ping(t.Context()).Err())
}

func TestNetworkFaultsUnderLoad(t *testing.T) {
	t.Parallel()
	s, p, c := openProxy(t, shortTimeout)
	load := startLoad(t, c, "n")
	for _, fault := range []func(){p.DropReplies, p.Silence, p.Shut} {
		fault()
		awaitNotReady(t, c, "")
		call := incr("n")
		call.onArgs = func(int64) { t.Error("Args was called although Redis is known to be down") }
		wantOutcome(t, run(c, call), "unavailable", "")
		p.Break()
		p.Restore()
		load.awaitProgress()
	}
	load.verify(s)
}

func TestLostReplyIsUnknownAndNotResent(t *testing.T) {
	s, p, c := openProxy(t)
	call := newCall("list", "BLPOP", "list", 0)
	c.Submit(incr("n"), call)
	testutil.Until(t, "the call blocks", func() bool { return s.Field("blocked_clients") == "1" })
	p.Break()
	do(t, s, "RPUSH", "list", "x")
	wantOutcome(t, <-call.done, "unknown", "")
	wantCount(t, s, "n", 1, 0)
}

func TestConnectionCutAtAnyByte(t *testing.T) {
	t.Parallel()
	s, p, c := openProxy(t)
	var unknown int64
	for replies, size := range map[bool]int{false: 130, true: 21} {
		for offset := range size {
			testutil.Until(t, "a call succeeds", func() bool { return run(c, incr("other")) == nil })
			key := fmt.Sprint(replies, offset)
			calls := []Call{incr(key), incr(key), incr(key)}
			p.BreakAfter(offset, replies)
			c.Submit(calls...)
			counts := map[string]int64{}
			for _, call := range calls {
				counts[outcome(<-call.(*testCall).done)]++
			}
			wantCount(t, s, key, counts["ok"], counts["unknown"])
			unknown += counts["unknown"]
		}
	}
	if unknown == 0 {
		t.Error("no call was interrupted")
	}
}

func TestRefusedCallsAreNotExecuted(t *testing.T) {
	for _, tt := range []struct {
		setup         []any
		outcome, text string
	}{
		{[]any{"CONFIG", "SET", "maxmemory", 1}, "rejected", "OOM"},
		{[]any{"CONFIG", "SET", "min-replicas-to-write", 1}, "unavailable", "NOREPLICAS"},
		{[]any{"ACL", "SETUSER", "default", "-fcall"}, "rejected", "NOPERM"},
		{[]any{"REPLICAOF", redisd.IP(), 1}, "unavailable", "replica"},
	} {
		s, c := openServer(t)
		do(t, s, tt.setup...)
		wantOutcome(t, run(c, incr("n")), tt.outcome, tt.text)
		wantCount(t, s, "n", 0, 0)
	}
}

func TestBusyRedis(t *testing.T) {
	t.Parallel()
	s, c := openServer(t, "--busy-reply-threshold", "20")
	spin := fcall("spin", "k")
	c.Submit(spin)
	awaitNotReady(t, c, "BUSY")
	wantOutcome(t, run(c, incr("n")), "unavailable", "BUSY")
	wantOutcome(t, readiness(t, options(t, "redis://"+s.Addr)), "unavailable", "BUSY")
	do(t, s, "FUNCTION", "KILL")
	wantOutcome(t, <-spin.done, "unknown", "killed")
	awaitReady(t, c)
}

func TestTooManyClients(t *testing.T) {
	s, c := openServer(t)
	do(t, s, "CONFIG", "SET", "maxclients", 1)
	other, err := Open(t.Context(), c.opts)
	must(t, err)
	defer other.Close()
	wantOutcome(t, Classify(other.Redis().Ping(t.Context()).Err()), "unavailable", "")
}

func TestClassifyKeepsNonErrors(t *testing.T) {
	for _, err := range []error{nil, redis.Nil, redis.TxFailedErr} {
		if got := Classify(err); got != err {
			t.Errorf("Classify(%v) = %#v, want it unchanged", err, got)
		}
	}
}
