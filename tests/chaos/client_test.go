package chaos

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/user"
)

// client is a user of a node.
type client struct{ *user.Client }

func dial(t testing.TB, addr string) client {
	t.Helper()
	return client{user.Dial(t, addr)}
}

// line is who waits, in order.
func (c client) line(key string) []string {
	c.Helper()
	page, ok := c.Ask("SEM.WAITERS", key).([]any)
	if !ok || len(page) != 2 {
		return nil
	}
	var holders []string
	for _, row := range page[1].([]any) {
		holders = append(holders, fmt.Sprint(row.([]any)[0]))
	}
	return holders
}

// inLine waits until exactly these stand in line.
func (c client) inLine(key string, want ...string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		if got := c.line(key); !slices.Equal(got, want) {
			return fmt.Errorf("in line of %s: got %q, want %q", key, got, want)
		}
		return nil
	})
}

// info is the figures of a semaphore.
func (c client) info(key string) map[string]int64 {
	c.Helper()
	reply := c.Ask("SEM.INFO", key)
	pairs, ok := reply.([]any)
	if !ok {
		return nil // an error, which the caller sees by what is missing
	}
	figures := map[string]int64{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if n, isNumber := pairs[i+1].(int64); isNumber {
			figures[fmt.Sprint(pairs[i])] = n
		}
	}
	return figures
}
