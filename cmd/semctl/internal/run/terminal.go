//go:build unix

package run

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ownSignalTimeout is how long semctl waits for a signal that it has sent to itself, which can reach another thread first.
// The kernel discards SIGTSTP if there is no job-control shell that could continue semctl.
const ownSignalTimeout = time.Second

// terminal returns a descriptor for the controlling terminal, or stdin if there is none. It prefers /dev/tty,
// because a password prompt in the job reads from there even if stdin is redirected.
var terminal = sync.OnceValue(func() int { //nolint:gochecknoglobals // a process has one controlling terminal
	fd, err := syscall.Open("/dev/tty", syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return syscall.Stdin
	}
	return fd
})

// foregroundGroup returns the foreground process group of a terminal, or 0 if fd is not the
// controlling terminal.
func foregroundGroup(fd int) int {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group
}

// inForeground reports whether semctl owns the terminal.
func inForeground() bool {
	group := foregroundGroup(terminal())
	return group != 0 && group == syscall.Getpgrp()
}

// passTerminal makes the process group "to" the terminal's foreground group, but only if "from" is that group
// now.
func passTerminal(from, to int) {
	if foregroundGroup(terminal()) != from {
		return
	}
	signal.Ignore(syscall.SIGTTOU)                              // the ioctl would stop a background process
	_ = unix.IoctlSetPointerInt(terminal(), unix.TIOCSPGRP, to) // fails only without a terminal
}

// ctrlC remembers Ctrl-C until the permits are released. semctl must then pass it on, or a script would run its next step.
type ctrlC struct {
	received bool // semctl has got SIGINT while it had the terminal
	missed   bool // only the job has got it, because the job had the terminal
}

func (c *ctrlC) note(sig os.Signal) {
	if sig == syscall.SIGINT && inForeground() {
		c.received = true
	}
}

// passOn ends this process if Ctrl-C was pressed. No channel may be subscribed to SIGINT.
func (c *ctrlC) passOn() {
	if c.missed {
		_ = syscall.Kill(0, syscall.SIGINT) // our own group always exists
	}
	if c.missed || c.received {
		DieOfCtrlC()
	}
}

// DieOfCtrlC ends this process by SIGINT if it has the terminal. After any exit status, even 130, bash would take Ctrl-C as
// handled. No channel may be subscribed to SIGINT.
func DieOfCtrlC() {
	if inForeground() {
		_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
		time.Sleep(ownSignalTimeout)
	}
}

// statusWidth returns the width that a status line on stderr may have. It is 0 if stderr is not a terminal, or
// if semctl runs in the background.
func statusWidth() int {
	fd := int(os.Stderr.Fd())
	size, err := unix.IoctlGetWinsize(fd, unix.TIOCGWINSZ)
	if err != nil || foregroundGroup(fd) != syscall.Getpgrp() {
		return 0
	}
	return int(size.Col)
}

// relayStop suspends semctl if the terminal has stopped the job, for example on Ctrl-Z. The shell
// watches only semctl, and would otherwise never show its prompt again.
func (j *job) relayStop() {
	// A terminal stops a process with SIGTSTP, SIGTTIN or SIGTTOU. SIGSTOP comes from somebody else.
	stoppedByTerminal := !j.exited() && j.stoppedBy != 0 && j.stoppedBy != syscall.SIGSTOP
	if !stoppedByTerminal || foregroundGroup(terminal()) == 0 {
		return
	}

	if j.suspended() {
		// semctl has sent itself SIGTSTP, but is still running. Either the signal has yet to take effect, or the
		// kernel has discarded it.
		if time.Since(j.suspendedAt) > ownSignalTimeout {
			j.resume()
		}
		return
	}

	needsTerminal := j.stoppedBy != syscall.SIGTSTP // SIGTTIN or SIGTTOU
	if needsTerminal && inForeground() {
		j.resume() // passes the terminal to the job
		return
	}

	// Take the terminal back, and stop semctl's own process group, as Ctrl-Z would have done.
	passTerminal(j.pid, syscall.Getpgrp())
	j.suspendedAt = time.Now()
	_ = syscall.Kill(0, syscall.SIGTSTP) // our own group always exists
}

// resume continues a stopped job, in the foreground if semctl is there.
func (j *job) resume() {
	j.stoppedBy = 0
	j.suspendedAt = time.Time{}
	passTerminal(syscall.Getpgrp(), j.pid)
	_ = j.signalGroup(syscall.SIGCONT) // always permitted within a session
}
