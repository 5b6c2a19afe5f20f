package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// setupTimeout limits the installation of all clients.
const setupTimeout = 10 * time.Minute

var errSetupTimeout = fmt.Errorf("setup timed out after %v; check access to the package registries", setupTimeout)

// setUp installs the clients concurrently. The first failure stops the others and prints its output.
func setUp(ctx context.Context, folder string, names []string) error {
	ctx, end := context.WithTimeoutCause(ctx, setupTimeout, errSetupTimeout)
	defer end()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() {
			if err := prepare(ctx, filepath.Join(folder, name, "setup")); err != nil {
				fail(fmt.Errorf("set up %s: %w", name, err)) // the first cause wins
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// prepare runs one setup script. Cancellation kills its process group.
func prepare(ctx context.Context, setup string) error {
	c := exec.CommandContext(ctx, setup)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	c.WaitDelay = time.Second
	out, err := c.CombinedOutput()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	fmt.Fprintf(os.Stderr, "%s\n", bytes.TrimSpace(out))
	return fmt.Errorf("%w (see the output above)", err)
}
