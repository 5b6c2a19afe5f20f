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
		if info.Int("in_use") != 0 || info.Int("waiters") != 0 {
			return fmt.Errorf("%s leaked %d permits and %d waiters", info.Text("name"), info.Int("in_use"), info.Int("waiters"))
		}
	}
	return nil
}
