//go:build unix && !linux

package run

import (
	"os"
	"syscall"
)

// bindToParent does nothing. On these systems, only the watchdog ties the job to semctl.
func bindToParent(*syscall.SysProcAttr) {}

func executable() (string, error) { return os.Executable() }

// processTable is empty on these systems, so a job is only its process group.
func processTable() map[int]process { return nil }

func readProcess(int) (p process, exists bool) { return process{}, false }

func (*scope) separateDaemons() (others, daemons []process) { return nil, nil }

func isSetUID(int) bool { return false }

func hasVariable(int, string) bool { return false }
