package resptest

import (
	"fmt"
	"testing"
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

// IsError reports whether reply is an error with the given code.
func IsError(reply any, code string) bool {
	e, ok := reply.(Error)
	return ok && e.Code() == code
}

// Info returns the integer fields of SEM.INFO.
func (c *Client) Info(key string) map[string]int64 {
	c.Helper()
	reply := c.MustDo("SEM.INFO", key)
	flat, ok := reply.([]any)
	if !ok {
		c.Fatalf("SEM.INFO %s: got %v, want fields", key, reply)
	}
	fields := map[string]int64{}
	for i := 0; i+1 < len(flat); i += 2 {
		if n, isNumber := flat[i+1].(int64); isNumber {
			fields[fmt.Sprint(flat[i])] = n
		}
	}
	return fields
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
