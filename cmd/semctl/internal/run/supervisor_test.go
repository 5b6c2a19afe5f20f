//go:build unix

package run

import (
	"runtime"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

// This job has no watchdog, which would hide a supervisor that fails to kill it.
func TestSupervisorKillsJobAtDeadline(t *testing.T) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()
	j, err := startJob("/bin/sh", []string{"sh", "-c", "exec sleep 1000"}, []string{"PATH=/bin:/usr/bin"})
	if err != nil {
		t.Fatal(err)
	}
	output := newOutput(false)
	defer output.close()
	report := output.reporter("s")
	s := &supervisor{Runner: &Runner{cfg: Config{OnLost: Kill}, report: report}, job: j, phase: phaseStop}

	s.enforce(&guard{claim: &claim{report: report}, phase: phaseKill})

	j.signal(syscall.SIGTERM) // ends a job that has survived
	testutil.Until(t, "the job exits", func() bool {
		j.reap()
		return j.exited()
	})
	if want := signalStatus(syscall.SIGKILL); j.status != want {
		t.Errorf("status = %d, want %d", j.status, want)
	}
}
