//go:build unix && !linux

package run

import "syscall"

// bindToParent does nothing. On these systems, only the watchdog ties the job to semctl.
func bindToParent(*syscall.SysProcAttr) {}
