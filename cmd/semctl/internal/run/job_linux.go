package run

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bindToParent makes the kernel kill the command when semctl dies. It also makes semctl the parent of
// the job's orphans, so that it sees them exit. If the kernel refuses that, init reaps them.
func bindToParent(attr *syscall.SysProcAttr) {
	attr.Pdeathsig = syscall.SIGKILL
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}
