//go:build unix && !linux

package run

import (
	"os"
	"syscall"
)

// bindToParent does nothing. On these systems, only the watchdog ties the job to semctl.
func bindToParent(*syscall.SysProcAttr) {}

func executable() (string, error) { return os.Executable() }
