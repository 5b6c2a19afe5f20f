package run

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// capacityTimeout bounds the capacity check, which is only advisory.
const capacityTimeout = 3 * time.Second

// Limit is one of the semaphores that a job or a request needs.
type Limit struct {
	Name     string
	Capacity int64 // see client.Capacity; 0 if the semaphore must exist
	Permits  int64 // 0 for one
}

// Options returns the options that acquire the limit.
func (l Limit) Options() []client.Option {
	options := []client.Option{client.Permits(max(1, l.Permits))}
	if l.Capacity != 0 {
		options = append(options, client.Capacity(l.Capacity))
	}
	return options
}

// CapacityWarning returns the capacity of the semaphore and a warning, if an operator has overruled l.Capacity. The
// warning is empty if l.Capacity is 0 or the capacity cannot be read.
func (l Limit) CapacityWarning(ctx context.Context, c *client.Client) (actual int64, warning string) {
	if l.Capacity == 0 {
		return 0, ""
	}
	ctx, cancel := context.WithTimeout(ctx, capacityTimeout)
	defer cancel()
	info, err := c.Info(ctx, l.Name)
	if err != nil || info.CapacitySource == client.CapacityFromClients || info.Capacity == l.Capacity {
		return 0, ""
	}
	return info.Capacity, fmt.Sprintf(`capacity is %d, not %d; change it with "semctl resize"`, info.Capacity, l.Capacity)
}

// OutageWarning returns the message that semctl prints while it retries after err.
func OutageWarning(err error, timeout time.Duration) string {
	return fmt.Sprintf("retrying for up to %s: %s", termtext.FormatDuration(timeout), termtext.Quote(err.Error()))
}
