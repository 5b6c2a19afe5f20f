package main

import (
	"context"
	"fmt"

	"github.com/semserver/semserver/client"
)

// checkLeaks returns an error if any semaphore still has holders or waiters.
func checkLeaks(ctx context.Context, addr string) error {
	c, err := client.New(client.Config{Addrs: []string{addr}})
	if err != nil {
		return err
	}
	defer c.Close()
	for info, err := range c.Semaphores(ctx, "*") {
		if err != nil {
			return fmt.Errorf("check for leaks: %w", err)
		}
		if info.InUse != 0 || info.Waiters != 0 {
			return fmt.Errorf("%s leaked %d permits and %d waiters", info.Name, info.InUse, info.Waiters)
		}
	}
	return nil
}
