package redismode

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// RawClient uses the List and the ZSET of k directly, as docs/guides/raw-clients.md describes.
type RawClient struct {
	*resptest.Client
	Permits string // the name of the List
	Holders string // the name of the ZSET
}

// DialRaw connects to the Redis that stores k.
func DialRaw(t *testing.T, r *redisd.Server) *RawClient {
	t.Helper()
	prefix := "sem:k:"
	if r.Field("cluster_enabled") == "1" {
		prefix = "sem:{k}:"
	}
	return &RawClient{Client: resptest.NewClient(t, r.Addr), Permits: prefix + "permits", Holders: prefix + "holders"}
}

// Take waits for a permit and records its holder.
func (c *RawClient) Take(holder string, lease time.Duration) error {
	reply, err := c.Do("BRPOP", c.Permits, 0)
	if _, ok := reply.([]any); !ok {
		return fmt.Errorf("BRPOP for %s: got %v, %v, want a permit", holder, reply, err)
	}
	if reply, err := c.Do("ZADD", c.Holders, time.Now().Add(lease).UnixMilli(), holder); reply != int64(1) {
		return fmt.Errorf("ZADD %s: got %v, %v, want 1", holder, reply, err)
	}
	return nil
}

// Return gives a permit back. It returns an error unless the holder had one.
func (c *RawClient) Return(holder string) error {
	const script = "if redis.call('ZREM', KEYS[2], ARGV[1]) == 0 then return 0 end redis.call('RPUSH', KEYS[1], 'permit') return 1"
	if reply, err := c.Do("EVAL", script, 2, c.Permits, c.Holders, holder); reply != int64(1) {
		return fmt.Errorf("raw release of %s: got %v, %v, want 1", holder, reply, err)
	}
	return nil
}

// Leak loses a permit, like a client that crashes between BRPOP and ZADD.
func (c *RawClient) Leak() {
	c.Helper()
	c.MustDo("BRPOP", c.Permits, 0)
}

// AwaitPermits waits until k has the given numbers of free and held permits in Redis. Permits may be in
// transit for a moment, but a surplus fails the test at once.
func AwaitPermits(t *testing.T, r *redisd.Server, free, held int64) {
	t.Helper()
	const script = "return {redis.call('LLEN', KEYS[1]), redis.call('ZCARD', KEYS[2])}"
	c := DialRaw(t, r)
	defer c.Close()
	testutil.Await(t, func() error {
		reply := c.MustDo("EVAL", script, 2, c.Permits, c.Holders)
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
