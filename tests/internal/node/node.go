// Package node builds and runs semserver processes for black-box tests and benchmarks.
package node

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// readyTimeout limits startup and graceful shutdown.
const readyTimeout = 60 * time.Second

// Node is a running semserver.
type Node struct {
	Addr    string // client address; valid once the node is ready
	HTTP    string // HTTP address; likewise
	Process *os.Process

	command *exec.Cmd
	ready   chan struct{}
	exited  chan struct{}
	exit    error // valid after exited is closed

	mu  sync.Mutex
	log strings.Builder
}

// Build compiles semserver into dir with the given build flags, and returns the binary's path.
func Build(dir string, flags ...string) (string, error) {
	return Program(dir, "cmd/semserver", flags...)
}

// Program is like Build for any command in the module. Without -race it uses the same flags as "make
// build", to share the build cache.
func Program(dir, name string, flags ...string) (string, error) {
	binary := filepath.Join(dir, filepath.Base(name))
	args := append([]string{"build", "-o", binary}, flags...)
	environment := os.Environ()
	if !slices.Contains(flags, "-race") {
		args, environment = append(args, "-trimpath"), append(environment, "CGO_ENABLED=0")
	}
	c := exec.Command("go", append(args, "github.com/semserver/semserver/"+name)...)
	c.Env = environment
	if out, err := c.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return binary, nil
}

// Start starts a server and waits until it is ready. Port 0 picks a free port. For Redis mode, leave the
// data directory empty.
func Start(binary, addr, data string, flags ...string) (*Node, error) {
	n, err := Launch(binary, addr, data, flags...)
	if err != nil {
		return nil, err
	}
	return n, n.Ready()
}

// Launch is like Start, but does not wait. See [Node.Ready].
func Launch(binary, addr, data string, flags ...string) (*Node, error) {
	n := &Node{ready: make(chan struct{}), exited: make(chan struct{})}
	args := []string{"--listen", addr, "--http", "127.0.0.1:0", "--log-format", "json"}
	if data != "" {
		args = append(args, "--data-dir", data)
	}
	n.command = exec.Command(binary, append(args, flags...)...)
	stderr, err := n.command.StderrPipe()
	if err != nil {
		return nil, fmt.Errorf("start semserver: %w", err)
	}
	if err := n.command.Start(); err != nil {
		return nil, fmt.Errorf("start semserver: %w", err)
	}
	n.Process = n.command.Process
	go n.follow(stderr)
	return n, nil
}

// Ready waits until the node serves clients. It kills the node after readyTimeout.
func (n *Node) Ready() error {
	select {
	case <-n.ready:
		return nil
	case <-n.exited:
		return fmt.Errorf("semserver ended before it was ready: %w\n%s", n.exit, n.Log())
	case <-time.After(readyTimeout):
		n.Kill()
		return fmt.Errorf("semserver was not ready within %v\n%s", readyTimeout, n.Log())
	}
}

// follow collects the log until the process exits.
func (n *Node) follow(stderr io.Reader) {
	lines := bufio.NewScanner(stderr)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		n.mu.Lock()
		n.log.WriteString(lines.Text() + "\n")
		n.mu.Unlock()
		var line struct{ Msg, Listen, HTTP string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" && n.Addr == "" {
			n.Addr, n.HTTP = line.Listen, line.HTTP
			close(n.ready)
		}
	}
	n.exit = n.command.Wait()
	close(n.exited)
}

// Log returns the log output so far.
func (n *Node) Log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	_ = n.Process.Kill()
	<-n.exited
}

// Stop sends SIGTERM and waits. It returns an error unless the exit status is 0.
func (n *Node) Stop() error {
	_ = n.Process.Signal(syscall.SIGTERM)
	select {
	case <-n.exited:
		return n.exit
	case <-time.After(readyTimeout):
		n.Kill()
		return fmt.Errorf("semserver did not stop within %v\n%s", readyTimeout, n.Log())
	}
}

// Exited is closed when the process has ended.
func (n *Node) Exited() <-chan struct{} { return n.exited }

// Resident returns the resident set size in bytes.
func (n *Node) Resident() (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.Pid))
	if err != nil {
		return 0, fmt.Errorf("read memory use: %w", err)
	}
	for line := range strings.Lines(string(status)) {
		var kib int64
		if k, _ := fmt.Sscanf(line, "VmRSS: %d kB", &kib); k == 1 {
			return kib << 10, nil
		}
	}
	return 0, errors.New("read memory use: no VmRSS")
}
