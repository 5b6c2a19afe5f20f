package testserver

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/diskfault"
	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// state is what the test has last done to a node.
type state int

const (
	down   state = iota // never started, or the test has seen it exit
	up                  // launched; it may have exited by itself since
	paused              // launched, and then sent SIGSTOP
)

// Node is a server across its restarts. A change to an exported field takes effect at the next start.
type Node struct {
	Addr    string   // the address for Redis clients
	HTTP    string   // the address of the HTTP API
	DataDir string   // empty in Redis mode
	Flags   []string // passed after the flags that the other fields imply, so they take precedence

	Disk *diskfault.Disk // nil without Config.DiskFaults

	// These are set only in a Cluster.
	Number int    // counts from 1, as package netfault does
	ID     string // the value of --node-id: n1, n2 and so on
	Peer   string // the address that other nodes dial

	t          testing.TB
	binary     string
	redis      string // the URL of the Redis in Redis mode
	routine    bool   // see Config.Routine
	peerListen string // differs from Peer if Cluster.Network stands in between

	state state

	// processes has one element for each launch, because all their logs are checked in the end.
	// Invariant: all but the last have exited.
	processes []*process.Process
}

// String returns the node's ID in a cluster, and its address otherwise.
func (n *Node) String() string {
	if n.ID != "" {
		return n.ID
	}
	return n.Addr
}

// Start launches the node and waits until it is ready. The flags apply to this start only.
func (n *Node) Start(flags ...string) {
	n.t.Helper()
	n.Launch(flags...)
	n.AwaitReady()
}

// Launch is like Start, but does not wait. It does nothing if the node is running.
func (n *Node) Launch(flags ...string) {
	n.t.Helper()
	if n.Running() {
		return
	}

	testutil.ResetSignals()
	cmd := exec.Command(n.binary, withoutOverridden(slices.Concat(n.impliedFlags(), n.Flags, flags))...)
	cmd.Env = append(os.Environ(), raceOptions(n.t))
	isReady := func(line string) bool { return strings.Contains(line, `"msg":"ready"`) }
	p, err := process.StartPrepared(cmd, isReady, n.attachDisk)
	if err != nil {
		n.t.Fatalf("node %v: %v", n, err)
	}
	n.processes = append(n.processes, p)
	n.state = up
}

func (n *Node) attachDisk() error {
	if n.Disk == nil {
		return nil
	}
	return n.Disk.AttachThread()
}

func (n *Node) impliedFlags() []string {
	flags := []string{"--listen", n.Addr, "--http", n.HTTP, "--log-format", "json"}
	if n.redis != "" {
		return append(flags, "--redis", n.redis)
	}

	flags = append(flags, "--data-dir", n.DataDir)
	if n.ID != "" {
		flags = append(flags, "--node-id", n.ID)
	}
	if n.Peer != "" {
		flags = append(flags, "--peer-listen", n.peerListen, "--peer-advertise", n.Peer)
	}
	return flags
}

// withoutOverridden keeps only the last occurrence of each flag that takes one value. A test can then override a flag
// of the fixture, although the server rejects a flag that is given twice.
func withoutOverridden(args []string) []string {
	repeatable := []string{"--join", "--metrics-match", "--allow-host"}

	var kept []string
	seen := map[string]bool{}
	end := len(args) // of the current flag and its value
	for i, arg := range slices.Backward(args) {
		if !strings.HasPrefix(arg, "--") {
			continue
		}
		name, _, _ := strings.Cut(arg, "=")
		if !seen[name] || slices.Contains(repeatable, name) {
			kept = slices.Concat(args[i:end], kept)
		}
		seen[name] = true
		end = i
	}
	return kept
}

// current returns the latest process. The node must have been launched.
func (n *Node) current() *process.Process { return n.processes[len(n.processes)-1] }

// AwaitReady waits until the node has passed /readyz. A node of a cluster needs a quorum for that, and must vote.
func (n *Node) AwaitReady() {
	n.t.Helper()
	if err := n.current().AwaitReady(); err != nil {
		n.t.Fatalf("node %v: %v", n, err)
	}
}

// Running reports whether the node has a process, even a paused one.
func (n *Node) Running() bool { return n.state != down && n.current().Running() }

// Stop shuts the node down with SIGTERM. The exit status must be 0.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	n.Resume()
	n.AwaitExit()
}

// Restart stops the node gracefully and starts it again.
func (n *Node) Restart() {
	n.t.Helper()
	n.Stop()
	n.Start()
}

// Kill ends the node with SIGKILL, like a crash. It does nothing if the node is down.
func (n *Node) Kill() {
	if n.state == down {
		return
	}
	n.current().Kill()
	n.state = down
}

// Signal sends a signal, and does not wait for its effect.
func (n *Node) Signal(signal syscall.Signal) { n.current().Signal(signal) }

// AwaitExit waits until the node exits with status 0.
func (n *Node) AwaitExit() {
	n.t.Helper()
	err := n.current().AwaitExit()
	n.state = down
	if err != nil {
		n.t.Errorf("node %v: %v, want exit status 0", n, err)
	}
}

// AwaitFailure waits until the node exits with status 1. It must have logged the messages.
func (n *Node) AwaitFailure(messages ...string) {
	n.t.Helper()
	n.awaitStatus(1, messages...)
}

// AwaitRemoval waits until the node exits because it was removed from its cluster.
func (n *Node) AwaitRemoval() {
	n.t.Helper()
	n.awaitStatus(3, "this node was removed from the cluster")
}

func (n *Node) awaitStatus(status int, messages ...string) {
	n.t.Helper()
	err := n.current().AwaitExit()
	n.state = down

	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() != status {
		n.t.Fatalf("node %v: got %v, want exit status %d", n, err, status)
	}
	for _, message := range messages {
		if !strings.Contains(n.Log(), message) {
			n.t.Errorf("node %v: the log does not contain %q", n, message)
		}
	}
}

// Pause freezes the node with SIGSTOP. Clients can still connect, but they get no reply.
func (n *Node) Pause() {
	if n.state == up {
		n.current().Pause()
		n.state = paused
	}
}

// Resume undoes Pause. It does nothing if the node is not paused.
func (n *Node) Resume() {
	if n.state == paused {
		n.current().Resume()
		n.state = up
	}
}

// BreakDisk makes every write to a file fail, until RepairDisk or the next start. It requires Linux.
func (n *Node) BreakDisk() {
	n.t.Helper()
	n.limitFileSize(0)
}

// RepairDisk undoes BreakDisk. The node may have exited in the meantime.
func (n *Node) RepairDisk() {
	n.t.Helper()
	n.limitFileSize(unlimited)
}

func (n *Node) limitFileSize(size uint64) {
	n.t.Helper()
	if !n.Running() {
		return
	}
	err := limitFileSize(n.Pid(), size)
	justExited := errors.Is(err, syscall.ESRCH)
	if err != nil && !justExited {
		n.t.Fatalf("node %v: limit the file size: %v", n, err)
	}
}

// Wipe deletes the data directory. The node must be down.
func (n *Node) Wipe() {
	n.t.Helper()
	if err := os.RemoveAll(n.DataDir); err != nil {
		n.t.Fatal(err)
	}
}

// Dial opens a connection that is closed when the test ends.
func (n *Node) Dial() *resptest.Client {
	n.t.Helper()
	return resptest.NewClient(n.t, n.Addr)
}

// Pid returns the ID of the latest process.
func (n *Node) Pid() int { return n.current().Pid() }

// Resident returns the resident memory in bytes. It requires Linux. Any goroutine may call it.
func (n *Node) Resident() (int64, error) { return n.current().Resident() }

// PeakResident is like Resident, but returns the highest value since the process started.
func (n *Node) PeakResident() (int64, error) { return n.current().PeakResident() }

// finish runs when the test ends.
func (n *Node) finish() {
	if n.Disk != nil {
		n.Disk.Heal() // a shutdown waits for the disk
	}

	switch {
	case n.state == down:
	case !n.Running():
		n.AwaitExit() // reports an exit that the test did not expect
	case n.Number != 0:
		n.Kill() // the last nodes of a cluster would wait in vain for a quorum
	default:
		n.Stop()
	}

	log := n.fullLog()
	CheckLog(n.t, "node "+n.String(), log)
	if n.routine {
		CheckNoErrors(n.t, "node "+n.String(), log)
	}
	if n.t.Failed() && log != "" {
		n.t.Logf("end of the log of node %v:\n%s", n, lastLines(log, shownLines))
	}
}
