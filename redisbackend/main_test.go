package redisbackend

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// unconnectedPool returns a pool whose calls the test sends itself.
func unconnectedPool(cfg Config) *pool {
	cfg.Redis.Target = conn.Target{Addrs: []string{"unused"}}
	e, err := newEngine(cfg)
	if err != nil {
		panic(err)
	}
	e.halt()
	e.client.Close()
	return e.pool
}

// open returns an engine that is closed at the end of the test. It is patient with Redis, which can stall on a busy
// machine: no call times out, and a Waiting always means that Redis has queued the request.
func open(t testing.TB, url string, configure ...func(*Config)) *Engine {
	t.Helper()
	target, err := conn.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig(target)
	cfg.Redis.Timeout = testutil.Timeout
	cfg.Hold = testutil.Timeout
	for _, f := range configure {
		f(&cfg)
	}
	e, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	e.keeper.AwaitReady(t.Context())
	e.pool.maxBlocking = testutil.Timeout
	t.Cleanup(func() { e.Close() })
	return e
}

// runNamedRedis starts a Redis whose data has an old name, and whose gate has seen a call. That spares the first server its
// wait for others.
func runNamedRedis(t testing.TB) *redisd.Server {
	r := redisd.Run(t)
	caller, _ := newCaller(DefaultConfig(Target{}))
	r.MustDo(t, "FUNCTION", "LOAD", caller.Library.Source)
	r.MustDo(t, caller.Touch("watermark", script.NoStamp)...)
	r.MustDo(t, "DEL", "watermark")
	r.MustDo(t, "SET", "sem::birth", 1)
	return r
}
