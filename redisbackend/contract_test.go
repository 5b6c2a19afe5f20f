package redisbackend

import (
	"sync/atomic"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

func openForContract(t *testing.T, url string) *Engine {
	e := open(t, url, func(cfg *Config) { cfg.Limits = semtest.Limits() })
	e.pool.leaveTimeout = testutil.Timeout // or a stall of Redis would end a short wait as UNCERTAIN
	return e
}

func TestContract(t *testing.T) {
	t.Parallel()
	for name, backend := range map[string]func(*testing.T) semaphore.Backend{
		"standalone": func(t *testing.T) semaphore.Backend { return openForContract(t, runNamedRedis(t).URL()) },
		"sentinel": func(t *testing.T) semaphore.Backend {
			return openForContract(t, redisd.RunSentinels(t).URL())
		},
		"cluster": func(t *testing.T) semaphore.Backend {
			return openForContract(t, redisd.RunCluster(t).URL())
		},
		"three servers": func(t *testing.T) semaphore.Backend {
			url := runNamedRedis(t).URL()
			return &roundRobin{engines: []*Engine{openForContract(t, url), openForContract(t, url), openForContract(t, url)}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			semtest.RunWithin(t, semtest.Bounds{Capacity: script.MaxCapacity, Permits: script.MaxPermits}, backend)
		})
	}
}

// roundRobin sends each batch to another server.
type roundRobin struct {
	engines []*Engine
	next    atomic.Int64
}

func (r *roundRobin) Do(requests []semaphore.Request) []semaphore.Reply {
	return r.engines[int(r.next.Add(1))%len(r.engines)].Do(requests)
}

func (r *roundRobin) Revoke(key string, g *semaphore.Grant, keepPosition bool) {
	r.engines[0].Revoke(key, g, keepPosition)
}
