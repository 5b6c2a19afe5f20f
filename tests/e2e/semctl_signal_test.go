package e2e

import (
	"fmt"
	"os"
	"syscall"
	"testing"
)

func TestSemctlTerminalSignalsReachTheProcessGroup(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT} {
		script := fmt.Sprintf(`trap 'exit 9' %d; sh -c 'trap "echo child signaled; exit" %[1]d; %s'`, sig, untilDone)
		p := job(t, s.Addr, "", script).start()
		p.readPID("pid")
		p.Process.Signal(sig)
		p.wantExit(9).awaitOutput("child signaled")
		s.wantIdle()
	}
}

// Like a Celery worker, the command lets its child finish a task. That may take longer than the grace period.
func TestSemctlOtherSignalsReachOnlyTheCommand(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM} {
		script := fmt.Sprintf(`trap 'echo signaled' %d; sh -c '%s sleep 0.2; echo task finished' & wait; wait`, sig, untilDone)
		p := job(t, s.Addr, "--grace 1ms", script).start()
		p.readPID("pid")
		p.Process.Signal(sig)
		p.awaitOutput("signaled")
		p.finish()
		p.wantExit(0).awaitOutput("task finished")
		s.wantIdle()
	}
}

func TestSemctlSignalEndsStoppedJob(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		p := job(t, s.Addr, "", `(until grep -q stopped /proc/$$/status; do sleep 0.05; done; echo $$ >pid) & kill -STOP $$`).start()
		pid := p.readPID("pid")
		p.Process.Signal(sig)
		awaitDeath(t, pid)
		p.wantExit(128 + int(sig))
	}
}

func TestSemctlIgnoredSignalStaysIgnored(t *testing.T) {
	t.Parallel()
	p := command(t, startJobServer(t).Addr, `nohup semctl run --sem jobs -- sh -c 'kill -HUP $PPID $$; sleep 0.2'`)
	p.start().wantExit(0)
}

func TestSemctlLeftoverProcessesEndBeforeRelease(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, script := range []string{
		`sleep 1000 & echo $! >pid`,
		`trap "" TERM; sleep 1000 & echo $! >pid`,
		`sh -c 'sleep 1000 & echo $! >pid' & wait`,
	} {
		p := job(t, s.Addr, "--grace 500ms", script+"; exit 5").start()
		pid := p.readPID("pid")
		s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 60_000)
		if alive(pid) {
			t.Errorf("%s: the permit was released while a process was running", script)
		}
		s.do("SEM.RELEASE", "jobs", "next")
		p.wantExit(5)
	}
}

// findSibling is a script that writes the process ID of the watchdog to a file.
const findSibling = `grep -ls "^PPid:.$PPID$" /proc/[0-9]*/status | cut -d/ -f3 | grep -vx $$ >watchdog`

func TestSemctlKillingSemctlByNameSparesWatchdog(t *testing.T) {
	t.Parallel()
	script := findSibling + "; cd /proc/$(cat watchdog) && ! grep semctl comm cmdline"
	job(t, startJobServer(t).Addr, "", script).start().wantExit(0)
}

func TestSemctlJobStartsAfterSemctlIsDeleted(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	release := s.occupy()
	p := command(t, s.Addr, `sh -c 'cp "$0" copy && exec ./copy run --sem jobs -- true' "$0"`, semctlPath(t)).start()
	s.await("waiters", 1)
	if err := os.Remove(p.Dir + "/copy"); err != nil {
		t.Fatal(err)
	}
	release()
	p.wantExit(0)
}

func TestSemctlWatchdogExitsToo(t *testing.T) {
	t.Parallel()
	p := job(t, startJobServer(t).Addr, "--lease 1h", findSibling).start().wantExit(0)
	awaitDeath(t, p.readPID("watchdog"))
}

func TestSemctlSignalInterruptsWait(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		release := s.occupy()
		run, acquire := job(t, s.Addr, "", "true").start(), command(t, s.Addr, "semctl acquire jobs --wait 1m").start()
		s.await("waiters", 2)
		run.Process.Signal(sig)
		acquire.Process.Signal(sig)
		run.wantExit(128 + int(sig))
		acquire.wantExit(130)
		release()
		s.wantIdle()
	}
}

func TestSemctlGrantRacingWithSignalIsReleased(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for range 20 {
		release := s.occupy()
		p := job(t, s.Addr, "--lease 1h", "exec sleep 1000").start()
		s.await("waiters", 1)
		release()
		p.Process.Signal(syscall.SIGTERM)
		p.wantExit(143)
		s.wantIdle()
	}
}

func TestSemctlSignalInterruptsRelease(t *testing.T) {
	t.Parallel()
	network := startRelay(t, startJobServer(t).Addr)
	p := job(t, network.Addr, "--lease 1h", untilDone+"exit 5").start()
	p.readPID("pid")
	network.Silence()
	p.finish()
	p.awaitOutput("still trying to release")
	p.Process.Signal(syscall.SIGTERM)
	p.wantExit(5).awaitOutput("interrupted")
}

func TestSemctlSurvivesClosedOutput(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	s := startJobServer(t)
	p := job(t, s.Addr, "--json", "exit 5")
	p.Stderr = w
	p.start().wantExit(5)
	s.wantIdle()

	p = command(t, s.Addr, "semctl acquire jobs")
	p.Stdout = w
	p.start().wantExit(70)
	s.wantIdle()
}
