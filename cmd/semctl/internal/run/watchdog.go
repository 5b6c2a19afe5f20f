//go:build unix

package run

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// WatchdogCommand is the hidden semctl command that must call [Watchdog].
const WatchdogCommand = "__watchdog"

// watchdogName is the watchdog's name in process lists. It does not contain "semctl", so that the
// watchdog survives "pkill -9 -f semctl".
const watchdogName = "sem-watchdog"

// watchdog is semctl's end of a pipe to the watchdog process.
//
// Each line on the pipe is "TARGET DEADLINE" and replaces the previous one. TARGET is the first argument of
// kill(2): a PID, or a negated process group ID. DEADLINE is a point in time and not a duration, so that it does
// not move if the watchdog reads it late. It is in nanoseconds on the system's monotonic clock. For both, 0
// means none.
type watchdog struct{ pipe *os.File }

func startWatchdog() (*watchdog, error) {
	self, err := executable()
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()

	cmd := exec.Cmd{
		Path:        self,
		Args:        []string{watchdogName, WatchdogCommand},
		Stdin:       r,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}, // so that signals to semctl's process group miss it
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return &watchdog{w}, cmd.Process.Release()
}

// arm tells the watchdog to kill target at the deadline. With a zero deadline, the watchdog acts only if semctl
// dies. arm ignores errors, because a stuck or dead watchdog must not keep the supervisor from enforcing the
// lease.
func (w *watchdog) arm(target int, deadline time.Time) {
	var at time.Duration
	if !deadline.IsZero() {
		at = monotonic() + time.Until(deadline)
	}
	line := fmt.Appendln(nil, target, int64(at))

	// Unlike File.Write, a raw write does not wait if the pipe is full.
	raw, err := w.pipe.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { _, _ = syscall.Write(int(fd), line) })
}

// stop makes the watchdog exit without killing anything.
func (w *watchdog) stop() {
	w.arm(0, time.Time{})
	_ = w.pipe.Close()
}

// Watchdog is the main function of the watchdog process. Standard input must be the pipe from semctl.
func Watchdog() error {
	signal.Ignore(terminationSignals()...)
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil { // required for read deadlines
		return err
	}

	target := awaitTarget(os.NewFile(uintptr(syscall.Stdin), "pipe"))
	if target == 0 {
		return nil
	}
	return syscall.Kill(target, syscall.SIGKILL)
}

// awaitTarget reads the pipe until it is closed or the deadline passes. It returns the target to
// kill, or 0.
func awaitTarget(pipe *os.File) (target int) {
	lines := bufio.NewScanner(pipe)
	for lines.Scan() {
		var at time.Duration
		if _, err := fmt.Sscan(lines.Text(), &target, &at); err != nil {
			return 0
		}
		if target == -1 {
			return 0 // kill(2) would take it to mean every process
		}

		var deadline time.Time
		if at != 0 {
			deadline = time.Now().Add(at - monotonic())
		}
		_ = pipe.SetReadDeadline(deadline) // cannot fail on a non-blocking pipe
	}

	targetIsSemctl := target > 0
	pipeClosed := lines.Err() == nil // otherwise the deadline has passed
	if targetIsSemctl && pipeClosed {
		return 0 // semctl has already exited, and its PID may have been reused
	}
	return target
}

// monotonic reads a clock that all processes share. The monotonic clock of package time is per process.
func monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}
