package process

import "syscall"

// exitWithParent makes the kernel kill a process when the thread that started it exits.
func exitWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
