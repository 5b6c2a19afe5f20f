// This program surrounds a block of Go from a page.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/semserver/semserver/client"
)

// No block uses all imports.
var (
	_ = errors.Is
	_ = fmt.Println
	_ = http.Get
	_ = io.Copy
	_ = signal.NotifyContext
	_ time.Duration
	_ tls.Config
)

func main() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	if err := example(context.Background(), c); err != nil {
		log.Fatal(err)
	}
}

func example(ctx context.Context, c *client.Client) error {
	// SNIPPET
}

func work(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "work")
	cmd.Stdout = os.Stdout
	return cmd.Run()
}

func load(ctx context.Context, _ *client.Permit) error { return work(ctx) }

// runBatch gets SIGTERM in the middle of its work.
func runBatch(ctx context.Context, _ *client.Permit) error {
	if err := work(ctx); err != nil {
		return err
	}
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func callAPI(ctx context.Context, _ int64) error { return work(ctx) }
