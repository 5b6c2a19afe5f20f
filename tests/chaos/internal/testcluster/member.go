package testcluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// member is one node across restarts.
type member struct {
	binary, addr, data string
	flags              []string
	process            *node.Node // nil before the first start
	paused             bool
	oldLogs            string // output of earlier processes
}

func (m *member) up() bool {
	if m.process == nil {
		return false
	}
	select {
	case <-m.process.Exited():
		return false
	default:
		return true
	}
}

// Start launches node i unless it is already up. Use Ready to wait for it.
func (c *Cluster) Start(i int) error {
	m := c.members[i-1]
	if m.up() {
		return nil
	}
	m.archiveLog()
	process, err := node.Launch(m.binary, m.addr, m.data, m.flags...)
	if err != nil {
		return fmt.Errorf("node %d: %w", i, err)
	}
	m.process = process
	return nil
}

// archiveLog saves the log of an exited process and discards the process.
func (m *member) archiveLog() {
	if m.process != nil {
		m.oldLogs += m.process.Log() + "--- process exited\n"
	}
	m.process, m.paused = nil, false
}

// Kill terminates node i with SIGKILL.
func (c *Cluster) Kill(i int) { c.members[i-1].kill() }

func (m *member) kill() {
	if m.up() {
		m.process.Kill()
	}
}

// Stop shuts node i down gracefully and waits. A nonzero exit status is an error.
func (c *Cluster) Stop(i int) error {
	c.Resume(i)
	if m := c.members[i-1]; m.up() {
		return m.process.Stop()
	}
	return nil
}

// Pause sends SIGSTOP to node i and waits until all its threads have stopped.
func (c *Cluster) Pause(i int) {
	m := c.members[i-1]
	if !m.up() {
		return
	}
	m.paused = m.process.Process.Signal(syscall.SIGSTOP) == nil
	for m.up() && m.running() {
		<-time.After(pollInterval)
	}
}

// running reports whether any thread has not stopped yet.
func (m *member) running() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", m.process.Process.Pid))
	for _, name := range threads {
		stat, err := os.ReadFile(name)
		// The state follows the command name in parentheses. T means stopped.
		if err == nil && !bytes.Contains(stat, []byte(") T ")) {
			return true
		}
	}
	return false
}

// Resume undoes Pause.
func (c *Cluster) Resume(i int) {
	m := c.members[i-1]
	if m.up() && m.paused {
		_ = m.process.Process.Signal(syscall.SIGCONT) // fails only if the process has exited
	}
	m.paused = false
}

// BreakDisk makes all file writes of node i fail.
func (c *Cluster) BreakDisk(i int) error {
	return c.members[i-1].limitFileSize(0)
}

// RepairDisk undoes BreakDisk.
func (c *Cluster) RepairDisk(i int) error { return c.members[i-1].limitFileSize(unlimited) }

func (m *member) limitFileSize(size uint64) error {
	if !m.up() {
		return nil // the next process starts without a limit
	}
	if err := limitFileSize(m.process.Process.Pid, size); err != nil {
		return fmt.Errorf("limit file size: %w", err)
	}
	return nil
}

// Transfer asks the leader to transfer leadership.
func (c *Cluster) Transfer() error {
	leader, _ := c.Leader()
	if leader == 0 {
		return fmt.Errorf("no leader")
	}
	conn, err := resptest.Dial(c.Addr(leader))
	if err != nil {
		return err
	}
	defer conn.Close()
	reply, err := conn.Do("SEM.NODE", "TRANSFER")
	if replyErr, ok := reply.(resptest.Error); ok && err == nil {
		return replyErr
	}
	return err
}

// checkLog returns an error if the node has logged a panic or a data race.
func (m *member) checkLog() error {
	log := m.log()
	for _, marker := range []string{"DATA RACE", "panic:", "goroutine 1 ["} {
		if i := strings.Index(log, marker); i >= 0 {
			return fmt.Errorf("log contains %q:\n%s", marker, log[max(0, i-500):min(len(log), i+4000)])
		}
	}
	return nil
}

func (m *member) log() string {
	if m.process == nil {
		return m.oldLogs
	}
	return m.oldLogs + m.process.Log()
}

func (m *member) tail(lines int) string {
	all := strings.SplitAfter(m.log(), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "")
}

// Ready waits until node i accepts connections. Call it after Start.
func (c *Cluster) Ready(i int) error {
	m := c.members[i-1]
	if m.process == nil {
		return fmt.Errorf("node %d was not started", i)
	}
	return m.process.Ready()
}
