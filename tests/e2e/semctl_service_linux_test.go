package e2e

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// The kernel sends process 1 only the signals that it handles, and makes it the parent of all orphans.
func TestSemctlAsProcessOne(t *testing.T) {
	t.Parallel()
	namespaces := func() *syscall.SysProcAttr {
		return &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
	}
	trial := exec.Command("true")
	trial.SysProcAttr = namespaces()
	if err := trial.Run(); err != nil {
		t.Skipf("this machine does not allow a PID namespace: %v", err)
	}

	// "kill -0" finds an orphan until semctl has reaped it.
	script := strings.Join([]string{
		`echo "parent $PPID"`,
		`until [ -e done ]; do sleep 0.05; done`,
		`orphan=$(setsid sleep 0.2 >/dev/null & echo $!)`,
		`while kill -0 $orphan 2>/dev/null; do sleep 0.05; done`,
		idleService,
	}, "\n")
	s := startJobServer(t)
	p := service(t, s.Addr, "", script)
	p.SysProcAttr = namespaces()
	p.start().awaitOutput(`parent 1\n`)
	p.becomeReady()
	s.await("releases", 1)

	p.finish()
	p.readInt("pid") // the orphan is gone
	p.Process.Signal(syscall.SIGTERM)
	p.wantExit(7)
}
