package e2e

import (
	"errors"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func wantErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error = %v, want %v", got, want)
	}
}

func open(t *testing.T, config client.Config) *client.Client {
	t.Helper()
	c, err := client.New(config)
	wantErr(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c
}

// holdAndWait acquires the only permit of a semaphore and queues a second request for it.
func holdAndWait(t *testing.T, c *client.Client) (held *client.Permit, waiter <-chan error) {
	t.Helper()
	held, err := c.Acquire(t.Context(), "s", client.Capacity(1), client.Persist())
	wantErr(t, err, nil)
	result := make(chan error, 1)
	go func() {
		_, err := c.Acquire(t.Context(), "s", client.Holder("waiter"), client.Exclusive(), client.Wait(4*testutil.Timeout))
		result <- err
	}()
	testutil.Until(t, "the request is queued", func() bool {
		position, _ := c.Position(t.Context(), "s", "waiter")
		return position == 1
	})
	return held, result
}
