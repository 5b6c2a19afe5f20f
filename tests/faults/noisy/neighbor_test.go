//go:build noisy

package noisy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	renewEvery = 100 * time.Millisecond
	leaseMS    = 10_000

	// neighborVariable makes the test binary act as the neighbor of the server at this address. The neighbor needs its own
	// process, or else it would wait for its turn among the goroutines of thousands of attackers.
	neighborVariable = "SEMSERVER_NOISY_NEIGHBOR"
)

func TestMain(m *testing.M) {
	addr := os.Getenv(neighborVariable)
	if addr == "" {
		os.Exit(m.Run())
	}
	if err := runNeighbor(addr); err != nil {
		fmt.Fprintln(os.Stdout, err)
	}
}

// runNeighbor renews a permit until standard input ends. It prints one line when it has connected, and then the duration
// of the slowest renewal.
func runNeighbor(addr string) error {
	conn, err := resptest.Dial(addr)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, "connected")

	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()

	var slowest time.Duration
	for ctx.Err() == nil {
		start := time.Now()
		reply, err := conn.Do("SEM.RENEW", "neighbor", "h")
		if err != nil || reply != int64(leaseMS) {
			return fmt.Errorf("a renewal got %v, %v", reply, err)
		}
		slowest = max(slowest, time.Since(start))
		time.Sleep(renewEvery)
	}
	fmt.Fprintln(os.Stdout, slowest)
	return nil
}

// startNeighbor acquires a permit and starts a process that renews it. stop ends the process and returns the duration of
// the slowest renewal. It fails the test if a renewal has failed.
func startNeighbor(t *testing.T, node *testserver.Node) (stop func() time.Duration) {
	node.Dial().Acquire("neighbor", "CAPACITY", 1, "HOLDER", "h", "LEASE", leaseMS)

	process := exec.CommandContext(t.Context(), os.Args[0])
	process.Env = append(os.Environ(), neighborVariable+"="+node.Addr)
	stdin, _ := process.StdinPipe()
	stdout, _ := process.StdoutPipe()
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	output := bufio.NewReader(stdout)
	if line, _ := output.ReadString('\n'); line != "connected\n" {
		t.Fatalf("the neighbor did not start: %s", line)
	}

	return func() time.Duration {
		stdin.Close()
		line, _ := output.ReadString('\n')
		process.Wait()

		slowest, err := time.ParseDuration(strings.TrimSpace(line))
		if err != nil {
			t.Errorf("the neighbor failed: %s", line)
		}
		return slowest
	}
}
