//go:build unix

package run

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// This job has no watchdog, which would hide an enforcer that fails to kill it.
func TestEnforcerKillsJobAtDeadline(t *testing.T) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()
	output := newOutput(false)
	defer output.close()
	report := output.reporter("s")
	j, err := startJob("/bin/sh", []string{"sh", "-c", "exec sleep 1000"}, []string{"PATH=/bin:/usr/bin"}, newScope(), report)
	if err != nil {
		t.Fatal(err)
	}
	e := &enforcer{onLost: Kill, job: j, phase: phaseStop}
	s := &supervisor{Runner: &Runner{}, job: j, enforcer: e}

	e.enforce(&guard{claim: &claim{report: report}, phase: phaseKill})

	j.signal(syscall.SIGTERM) // ends a job that has survived
	testutil.Until(t, "the job exits", func() bool {
		j.reap()
		return j.exited()
	})
	if want := signalStatus(syscall.SIGKILL); j.status != want {
		t.Errorf("status = %d, want %d", j.status, want)
	}

	// Neither a late renewal nor a slow death changes the verdict.
	e.phase = phaseRun
	j.aliveAt = e.graceEnd.Add(time.Second)
	if got := s.exitStatus(); got != StatusLost {
		t.Errorf("exit status = %d, want %d", got, StatusLost)
	}
}

// In these cases, the enforcer has sent the stop signal, and a late renewal has then saved the permit. The machine is
// so busy that the supervisor reaps the job long after the grace period.
func TestExitStatusAfterLateRenewal(t *testing.T) {
	graceEnd := time.Now().Add(-time.Minute)
	inGrace := graceEnd.Add(-time.Second)
	afterGrace := graceEnd.Add(time.Second)
	terminated := signalStatus(syscall.SIGTERM)

	for name, c := range map[string]struct {
		job  job
		want int
	}{
		"dies of the signal":      {job{aliveAt: inGrace, status: terminated}, StatusLost},
		"dies of the signal late": {job{aliveAt: afterGrace, status: terminated}, StatusLost},
		"obeys the signal":        {job{aliveAt: inGrace, status: 0}, StatusLost},
		"ignores the signal":      {job{aliveAt: afterGrace, status: 5}, 5},
	} {
		c.job.exitedAt = time.Now()
		e := &enforcer{onLost: Kill, signal: syscall.SIGTERM, job: &c.job, graceEnd: graceEnd}
		s := &supervisor{Runner: &Runner{}, job: &c.job, enforcer: e}
		if got := s.exitStatus(); got != c.want {
			t.Errorf("a job that %s: exit status = %d, want %d", name, got, c.want)
		}
	}
}
