package chaos

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/resptest"
)

// client is a connection to one node.
type client struct{ *resptest.Client }

func dial(t testing.TB, addr string) client {
	t.Helper()
	return client{resptest.NewClient(t, addr)}
}

// waiters returns the holder IDs in queue order.
func (c client) waiters(key string) []string {
	c.Helper()
	page, ok := c.MustDo("SEM.WAITERS", key).([]any)
	if !ok || len(page) != 2 {
		return nil
	}
	var holders []string
	for _, row := range page[1].([]any) {
		holders = append(holders, fmt.Sprint(row.([]any)[0]))
	}
	return holders
}

// awaitQueue waits until the queue equals want.
func (c client) awaitQueue(key string, want ...string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		if got := c.waiters(key); !slices.Equal(got, want) {
			return fmt.Errorf("queue of %s: got %q, want %q", key, got, want)
		}
		return nil
	})
}

// info returns the numeric fields of SEM.INFO, or nil after an error reply.
func (c client) info(key string) map[string]int64 {
	c.Helper()
	reply := c.MustDo("SEM.INFO", key)
	pairs, ok := reply.([]any)
	if !ok {
		return nil
	}
	fields := map[string]int64{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if n, isNumber := pairs[i+1].(int64); isNumber {
			fields[fmt.Sprint(pairs[i])] = n
		}
	}
	return fields
}
