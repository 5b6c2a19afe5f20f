package process

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// timeout limits startup and graceful shutdown.
const timeout = 60 * time.Second

// Process is one run of a program. It is safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	log    testutil.LogBuffer // standard output and standard error
	ready  chan struct{}      // closed when the log reports readiness
	exited chan struct{}      // closed when the process has exited and the log is complete
	err    error              // the result of cmd.Wait; valid once exited is closed
}

// Start starts cmd without waiting for it. The process is ready once isReady accepts a line of its output.
func Start(cmd *exec.Cmd, isReady func(line string) bool) (*Process, error) {
	return StartPrepared(cmd, isReady, func() error { return nil })
}

// StartPrepared is like Start, but first calls prepare on the thread that starts cmd. The process inherits what prepare
// does to that thread, such as a seccomp filter.
func StartPrepared(cmd *exec.Cmd, isReady func(line string) bool, prepare func() error) (*Process, error) {
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	cmd.Stderr = cmd.Stdout
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	exitWithParent(cmd.SysProcAttr)

	p := &Process{cmd: cmd, ready: make(chan struct{}), exited: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel takes the starting thread for the parent, so that thread must live as long as the process.
		// It is never unlocked, so that no other goroutine runs on a prepared thread.
		runtime.LockOSThread()

		err := prepare()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err != nil {
			return
		}
		p.collectLog(output, isReady)
		p.err = cmd.Wait()
		close(p.exited)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

// collectLog reads the output to its end.
func (p *Process) collectLog(output io.Reader, isReady func(line string) bool) {
	logged := io.TeeReader(output, &p.log)
	for lines := bufio.NewScanner(logged); lines.Scan(); {
		if isReady(lines.Text()) {
			close(p.ready)
			break
		}
	}
	_, _ = io.Copy(io.Discard, logged) // Wait reports what went wrong
}

// AwaitReady waits until the process is ready. After a timeout, it kills the process.
func (p *Process) AwaitReady() error {
	select {
	case <-p.ready:
		return nil
	case <-p.exited:
		return fmt.Errorf("exited before it was ready: %v", p.cmd.ProcessState)
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("not ready within %v", timeout)
	}
}

// AwaitExit waits until the process exits, and returns an error unless its status is 0. After a timeout, it kills the
// process.
func (p *Process) AwaitExit() error {
	select {
	case <-p.exited:
		return p.err
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("still running after %v", timeout)
	}
}

// Running reports whether the process is alive. A paused process is.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Log returns the output so far.
func (p *Process) Log() string { return p.log.String() }

// Signal sends a signal. It does nothing if the process has exited.
func (p *Process) Signal(signal syscall.Signal) {
	_ = p.cmd.Process.Signal(signal) // has no other reason to fail for our own child
}

// Kill sends SIGKILL and waits until the process has exited.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.exited
}

// Stop sends SIGTERM and calls AwaitExit.
func (p *Process) Stop() error {
	p.Signal(syscall.SIGTERM)
	p.Resume() // a paused process cannot handle the signal
	return p.AwaitExit()
}

// Pause sends SIGSTOP. The kernel still accepts connections for the process, but nothing replies.
func (p *Process) Pause() {
	p.Signal(syscall.SIGSTOP)

	// Signals are asynchronous. A thread that has not stopped yet could still serve a request.
	for p.Running() && p.hasActiveThread() {
		time.Sleep(time.Millisecond)
	}
}

// Resume sends SIGCONT.
func (p *Process) Resume() { p.Signal(syscall.SIGCONT) }

// hasActiveThread reports whether any thread has not stopped. Without /proc, it returns false.
func (p *Process) hasActiveThread() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.Pid())) // the pattern is valid
	for _, thread := range threads {
		// The state follows the command name in parentheses. T means stopped.
		stat, err := os.ReadFile(thread)
		if err == nil && !bytes.Contains(stat, []byte(") T ")) {
			return true
		}
	}
	return false
}

// Resident returns the resident memory in bytes. It requires Linux.
func (p *Process) Resident() (int64, error) { return p.memory("VmRSS") }

// PeakResident is like Resident, but returns the highest value since the process started.
func (p *Process) PeakResident() (int64, error) { return p.memory("VmHWM") }

// memory returns a field of /proc/PID/status, in bytes.
func (p *Process) memory(field string) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	if err != nil {
		return 0, fmt.Errorf("read memory use: %w", err)
	}
	for line := range strings.Lines(string(status)) {
		var kib int64
		if _, err := fmt.Sscanf(line, field+": %d kB", &kib); err == nil {
			return kib << 10, nil
		}
	}
	return 0, fmt.Errorf("read memory use: no %s", field)
}
