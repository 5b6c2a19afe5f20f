//go:build unix

package run

import (
	"encoding/json"
	"errors"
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

// order tells the watchdog what to kill when semctl dies or the deadline passes. The zero value kills nothing.
type order struct {
	Job    scope
	Semctl int // the PID of semctl if that must be killed too, and otherwise 0

	// Deadline is a point on the system's monotonic clock, or 0 for none. Unlike a duration, it does not move if the
	// watchdog reads it late.
	Deadline time.Duration
}

// watchdog is semctl's handle for the watchdog process.
type watchdog struct {
	pid  int
	pipe *os.File // carries orders as JSON; each replaces the previous one
}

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
	started := &watchdog{pid: cmd.Process.Pid, pipe: w}
	return started, cmd.Process.Release()
}

// arm tells the watchdog to carry out o at the deadline. With a zero deadline, the watchdog acts only if semctl
// dies. arm ignores errors, because a stuck or dead watchdog must not keep the supervisor from enforcing the
// lease.
func (w *watchdog) arm(o order, deadline time.Time) {
	if !deadline.IsZero() {
		o.Deadline = monotonic() + time.Until(deadline)
	}
	message, _ := json.Marshal(o) // cannot fail for numbers and strings

	// Unlike File.Write, a raw write does not wait if the pipe is full.
	raw, err := w.pipe.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { _, _ = syscall.Write(int(fd), message) })
}

// stop makes the watchdog exit without killing anything.
func (w *watchdog) stop() {
	w.arm(order{}, time.Time{})
	_ = w.pipe.Close()
}

// Watchdog is the main function of the watchdog process. Standard input must be the pipe from semctl.
func Watchdog() error {
	signal.Ignore(terminationSignals()...)
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil { // required for read deadlines
		return err
	}

	o := awaitOrder(os.NewFile(uintptr(syscall.Stdin), "pipe"))
	err := o.Job.kill()
	if o.Semctl != 0 {
		err = errors.Join(err, send(o.Semctl, syscall.SIGKILL))
	}
	return err
}

// awaitOrder reads the pipe until it is closed or the deadline passes. It returns the order to carry out.
func awaitOrder(pipe *os.File) (last order) {
	orders := json.NewDecoder(pipe)
	for {
		var next order
		err := orders.Decode(&next)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return last
		}
		if err != nil {
			// semctl has exited. Its children have another parent now, and its PID may have been reused.
			last.Semctl = 0
			last.Job.Reaper = 0
			return last
		}
		last = next

		var deadline time.Time
		if last.Deadline != 0 {
			deadline = time.Now().Add(last.Deadline - monotonic())
		}
		_ = pipe.SetReadDeadline(deadline) // cannot fail on a non-blocking pipe
	}
}

// monotonic reads a clock that all processes share. The monotonic clock of package time is per process.
func monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}
