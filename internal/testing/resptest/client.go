package resptest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// Client is a connection that fails the test on any I/O error. It is not safe for concurrent use.
type Client struct {
	testing.TB
	*Conn
}

// NewClient opens a connection that is closed when the test ends.
func NewClient(t testing.TB, addr string) *Client {
	t.Helper()
	c, err := Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	return &Client{TB: t, Conn: c}
}

// MustSend sends a command without waiting for its reply.
func (c *Client) MustSend(args ...any) {
	c.Helper()
	if err := c.Send(args...); err != nil {
		c.Fatalf("%v: %v", args, err)
	}
}

// MustReceive reads a reply.
func (c *Client) MustReceive() any {
	c.Helper()
	reply, err := c.Receive(Timeout)
	if err != nil {
		c.Fatalf("reply: %v", err)
	}
	return reply
}

// MustDo sends a command and returns its reply.
func (c *Client) MustDo(args ...any) any {
	c.Helper()
	c.MustSend(args...)
	return c.MustReceive()
}

// Want sends a command and checks that the reply prints the same as want.
func (c *Client) Want(want any, args ...any) {
	c.Helper()
	if got := fmt.Sprint(c.MustDo(args...)); got != fmt.Sprint(want) {
		c.Fatalf("%v: got %v, want %v", args, got, want)
	}
}

// Acquire sends SEM.ACQUIRE and expects a grant.
func (c *Client) Acquire(args ...any) Grant {
	c.Helper()
	c.MustSend(append([]any{"SEM.ACQUIRE"}, args...)...)
	return c.Granted()
}

// Granted reads a reply that must be a grant.
func (c *Client) Granted() Grant {
	c.Helper()
	g, err := AsGrant(c.MustReceive())
	if err != nil {
		c.Fatal(err)
	}
	return g
}

// WantError reads a reply that must be an error with the given code, and returns its text.
func (c *Client) WantError(code string) string {
	c.Helper()
	reply := c.MustReceive()
	if !IsError(reply, code) {
		c.Fatalf("got %v, want an error %s", reply, code)
	}
	return fmt.Sprint(reply)
}

// Info returns the integer fields of SEM.INFO.
func (c *Client) Info(key string) map[string]int64 {
	c.Helper()
	reply := c.MustDo("SEM.INFO", key)
	if _, ok := reply.([]any); !ok {
		c.Fatalf("SEM.INFO %s: got %v, want fields", key, reply)
	}
	return Numbers(reply)
}

// CheckUsage returns an error unless the semaphore has the given counts.
func (c *Client) CheckUsage(key string, inUse, available, waiters int64) error {
	c.Helper()
	i := c.Info(key)
	got := [3]int64{i["in_use"], i["available"], i["waiters"]}
	if want := [3]int64{inUse, available, waiters}; got != want {
		return fmt.Errorf("in use, available, waiters of %s: got %v, want %v", key, got, want)
	}
	return nil
}

// AwaitWaiters waits until the semaphore has n waiters.
func (c *Client) AwaitWaiters(key string, n int64) {
	c.Helper()
	c.AwaitInfo(key, "waiters", n)
}

// AwaitReconnects waits until the semaphore has no disconnected waiters.
func (c *Client) AwaitReconnects(key string) {
	c.Helper()
	c.AwaitInfo(key, "lost_node_waiters", 0)
}

// AwaitInfo waits until a field of SEM.INFO has this value.
func (c *Client) AwaitInfo(key, field string, want int64) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		info := c.Info(key)
		got, ok := info[field]
		if !ok || got != want {
			return fmt.Errorf("SEM.INFO %s: got %v, want %s %d", key, info, field, want)
		}
		return nil
	})
}

// Waiters returns the holder IDs of the first 100 waiters, in queue order.
func (c *Client) Waiters(key string) []string {
	c.Helper()
	holders, err := c.waiters(key)
	if err != nil {
		c.Fatal(err)
	}
	return holders
}

// AwaitQueue waits until the queue consists of these holders, in this order. It waits out error replies, which an
// election can cause.
func (c *Client) AwaitQueue(key string, want ...string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		got, err := c.waiters(key)
		if err != nil {
			return err
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("queue of %s: got %q, want %q", key, got, want)
		}
		return nil
	})
}

func (c *Client) waiters(key string) (holders []string, err error) {
	c.Helper()
	reply := c.MustDo("SEM.WAITERS", key, "COUNT", 100)
	page, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("SEM.WAITERS %s: got %v, want a page", key, reply)
	}
	for _, row := range page[1].([]any) {
		holders = append(holders, fmt.Sprint(row.([]any)[0]))
	}
	return holders, nil
}
