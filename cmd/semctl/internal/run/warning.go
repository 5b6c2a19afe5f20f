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

// CapacityWarning returns the capacity of a semaphore and a warning, if that capacity differs from
// the requested one. The warning is empty if requested is 0 or the capacity cannot be read.
func CapacityWarning(ctx context.Context, c *client.Client, name string, requested int64) (actual int64, warning string) {
	if requested == 0 {
		return 0, ""
	}
	ctx, cancel := context.WithTimeout(ctx, capacityTimeout)
	defer cancel()
	info, err := c.Info(ctx, name)
	if err != nil || info.Capacity == requested {
		return 0, ""
	}
	return info.Capacity, fmt.Sprintf(`warning: capacity is %d, not %d; change it with "semctl resize"`, info.Capacity, requested)
}

// OutageWarning returns the message that semctl prints while it retries after err.
func OutageWarning(err error, timeout time.Duration) string {
	return fmt.Sprintf("retrying for up to %s: %s", termtext.FormatDuration(timeout), termtext.Quote(err.Error()))
}
