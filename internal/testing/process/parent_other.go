//go:build !linux

package process

import "syscall"

// exitWithParent works only on Linux. Elsewhere, a killed test process leaves its servers running.
func exitWithParent(*syscall.SysProcAttr) {}
