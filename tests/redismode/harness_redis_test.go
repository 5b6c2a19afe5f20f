package redismode

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// redisDo runs a Redis command that must succeed.
func redisDo(t *testing.T, r *redisd.Server, command ...any) any {
	t.Helper()
	reply, err := r.Do(command...)
	if err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	return reply
}

// redisStat returns a numeric field of Redis's INFO.
func redisStat(t *testing.T, r *redisd.Server, field string) int {
	t.Helper()
	n, err := strconv.Atoi(r.Field(field))
	must(t, err)
	return n
}

// commandCalls returns how often Redis has run the given commands in total.
func commandCalls(r *redisd.Server, commands ...string) (total int) {
	for _, command := range commands {
		var calls int
		_, _ = fmt.Sscanf(r.Field("cmdstat_"+command), "calls=%d", &calls) // no field before the first call
		total += calls
	}
	return total
}

// flushScripts removes all Lua code from Redis.
func flushScripts(t *testing.T, r *redisd.Server) {
	t.Helper()
	redisDo(t, r, "SCRIPT", "FLUSH")
	redisDo(t, r, "FUNCTION", "FLUSH")
}

// startProxy runs a proxy to r until the test ends, and returns it with its URL.
func startProxy(t *testing.T, r *redisd.Server) (*proxy.Proxy, string) {
	t.Helper()
	p, err := proxy.Start(r.Addr)
	must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p, "redis://" + p.Addr
}

// rawClient uses the List and the ZSET of k directly, as docs/guides/redis.md describes.
type rawClient struct {
	*resptest.Client
	permits, holders string // key names
}

func dialRaw(t *testing.T, r *redisd.Server) *rawClient {
	t.Helper()
	prefix := "sem:k:"
	if r.Field("cluster_enabled") == "1" {
		prefix = "sem:{k}:"
	}
	return &rawClient{resptest.NewClient(t, r.Addr), prefix + "permits", prefix + "holders"}
}

// acquire waits for a permit and records its holder.
func (c *rawClient) acquire(holder string, lease time.Duration) error {
	reply, err := c.Do("BRPOP", c.permits, 0)
	if _, ok := reply.([]any); !ok {
		return fmt.Errorf("BRPOP for %s: got %v, %v, want a permit", holder, reply, err)
	}
	if reply, err := c.Do("ZADD", c.holders, time.Now().Add(lease).UnixMilli(), holder); reply != int64(1) {
		return fmt.Errorf("ZADD %s: got %v, %v, want 1", holder, reply, err)
	}
	return nil
}

// release returns an error unless the holder had a permit.
func (c *rawClient) release(holder string) error {
	const script = "if redis.call('ZREM', KEYS[2], ARGV[1]) == 0 then return 0 end redis.call('RPUSH', KEYS[1], 'permit') return 1"
	if reply, err := c.Do("EVAL", script, 2, c.permits, c.holders, holder); reply != int64(1) {
		return fmt.Errorf("raw release of %s: got %v, %v, want 1", holder, reply, err)
	}
	return nil
}

// leak loses a permit, like a client that crashes between BRPOP and ZADD.
func (c *rawClient) leak() {
	c.Helper()
	c.MustDo("BRPOP", c.permits, 0)
}

// awaitPermits waits until k has the given numbers of free and held permits in Redis. Permits may be in
// transit for a moment, but a surplus fails the test at once.
func awaitPermits(t *testing.T, r *redisd.Server, free, held int64) {
	t.Helper()
	const script = "return {redis.call('LLEN', KEYS[1]), redis.call('ZCARD', KEYS[2])}"
	c := dialRaw(t, r)
	defer c.Close()
	testutil.Await(t, func() error {
		reply := c.MustDo("EVAL", script, 2, c.permits, c.holders)
		err := fmt.Errorf("free and held permits: got %v, want [%d %d]", reply, free, held)
		got, ok := reply.([]any)
		if ok && got[0].(int64)+got[1].(int64) > free+held {
			t.Fatal(err)
		}
		if ok && got[0] == free && got[1] == held {
			return nil
		}
		return err
	})
}
