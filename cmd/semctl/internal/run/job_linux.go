package run

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bindToParent makes the kernel kill the command when semctl dies. It also makes semctl the parent of the job's
// orphans, so that semctl notices when they exit. If the kernel refuses the latter, init reaps the orphans as
// usual.
func bindToParent(attr *syscall.SysProcAttr) {
	attr.Pdeathsig = syscall.SIGKILL
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// executable returns a path that runs this program, even after an upgrade has deleted its file.
// The kernel names the new process "exe", so "killall semctl" does not match it.
func executable() (string, error) { return "/proc/self/exe", nil }
