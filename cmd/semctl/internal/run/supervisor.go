//go:build unix

package run

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/semserver/semserver/client"
)

const (
	// pollInterval is the longest sleep of the supervisor. Timers do not advance while the machine is suspended,
	// so a long one could fire after the permit has ended.
	pollInterval = 100 * time.Millisecond
	// zombieTimeout is how long to wait after SIGKILL for the job's remaining processes to disappear. A killed
	// process stays in the group until its parent reaps it, which may never happen.
	zombieTimeout = 2 * time.Second
	// warnAfter is how long renewals or a release must fail before semctl reports it. A leader
	// election takes less.
	warnAfter = 2 * time.Second
)

// supervisor runs one job and stops it before any of its permits ends.
type supervisor struct {
	*Runner
	guards   []*guard // one for each permit
	job      *job
	watchdog *watchdog

	phase       phase          // the latest phase of any guard; goes back to phaseRun if a late renewal succeeds
	graceEnd    time.Time      // the end of the grace period after the job was last signaled because of a permit
	killed      bool           // enforce has sent SIGKILL
	armedFor    time.Time      // the deadline that checkLeases last sent to the watchdog
	leftoverSig syscall.Signal // the last signal sent to processes that outlived the command
}

// supervise runs the job until all of its processes have exited, and returns the exit status. An error
// means that the job did not start.
func (r *Runner) supervise(held claims, path string, args, env []string) (status int, err error) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()

	s := &supervisor{Runner: r}
	s.watchdog, err = startWatchdog()
	if err != nil {
		return StatusCannotRun, fmt.Errorf("start watchdog: %w", err)
	}
	defer s.watchdog.stop()

	for _, c := range held {
		g := &guard{claim: c, deadline: newDeadline(c.permit.Lease(), r.cfg.Grace), failedOpen: held.failedOpen()}
		g.deadline.update(time.Now(), g.remaining(), nil)
		s.guards = append(s.guards, g)
	}

	// semctl could be stopped (SIGSTOP) after it has started the job, but before it has told the watchdog the
	// job's PID. So first arm the watchdog with semctl's own PID. If it kills semctl, Linux kills the command
	// too; see bindToParent.
	s.watchdog.arm(os.Getpid(), s.watchdogDeadline())
	if err := held.check(); err != nil {
		return 0, err
	}

	s.job, err = startJob(path, args, env)
	if err != nil {
		return StatusCannotRun, fmt.Errorf("start %s: %w", path, err)
	}
	s.watchdog.arm(-s.job.pid, s.watchdogDeadline()) // as for kill(2), a negative PID names the group
	defer passTerminal(s.job.pid, syscall.Getpgrp())

	losses := make(chan struct{}, len(held)) // has room for all, so that a send never blocks
	stopWatching := held.onLoss(func() { losses <- struct{}{} })
	defer stopWatching()

	for _, c := range held {
		c.report.started(c.permit, s.job.pid)
	}
	s.loop(losses)
	status = s.exitStatus()
	for _, c := range held {
		c.report.emit(event{Event: "ended", Status: &status})
	}
	return status, nil
}

// loop supervises the job until it has ended. When a child exits, SIGCHLD arrives on s.signals and wakes the
// loop.
func (s *supervisor) loop(losses <-chan struct{}) {
	for {
		s.job.reap()
		if s.job.done() {
			return
		}
		if s.job.exited() {
			worthWaiting := s.stopLeftovers()
			if !worthWaiting {
				return
			}
		}

		untilNextPhase := s.checkLeases()
		s.job.relayStop()

		select {
		case sig := <-s.signals:
			s.handleSignal(sig)
		case <-losses:
		case <-time.After(min(untilNextPhase, pollInterval)):
		}
	}
}

func (s *supervisor) handleSignal(sig os.Signal) {
	switch {
	case slices.Contains(terminationSignals(), sig):
		s.send(sig.(syscall.Signal), syscall.SIGCONT) // a stopped process cannot handle the signal
	case slices.Contains(forwardedSignals(), sig):
		s.send(sig.(syscall.Signal))
	case sig == syscall.SIGCONT && s.job.suspended():
		s.job.resume()
	}
}

// checkLeases acts on the state of the permits, and returns the time until one of them enters its next phase.
func (s *supervisor) checkLeases() time.Duration {
	untilNextPhase := client.Forever
	urgent := s.guards[0]
	for _, g := range s.guards {
		untilNextPhase = min(untilNextPhase, g.update())
		if g.phase > urgent.phase {
			urgent = g
		}
	}

	// The deadline comes from two clocks, so it differs slightly on every call. Tell the watchdog only if it has
	// really moved, as after a renewal.
	killAt := s.watchdogDeadline()
	if killAt.Sub(s.armedFor).Abs() > s.tightest().lead/4 {
		s.armedFor = killAt
		s.watchdog.arm(-s.job.pid, killAt)
	}

	if urgent.phase > s.phase {
		s.enforce(urgent)
	}
	s.phase = urgent.phase
	return untilNextPhase
}

// tightest returns the shortest grace and the shortest lead of all permits.
func (s *supervisor) tightest() deadline {
	tightest := deadline{grace: client.Forever, lead: client.Forever}
	for _, g := range s.guards {
		tightest.grace = min(tightest.grace, g.deadline.grace)
		tightest.lead = min(tightest.lead, g.deadline.lead)
	}
	return tightest
}

// watchdogDeadline returns when the watchdog must kill the job: after the supervisor would have, and
// before the first permit ends. Zero means never.
func (s *supervisor) watchdogDeadline() (earliest time.Time) {
	if s.cfg.OnLost != Kill {
		return time.Time{}
	}
	for _, g := range s.guards {
		if g.remaining() == client.Forever {
			continue
		}
		at := g.deadline.end.Add(-g.deadline.lead / 2)
		if earliest.IsZero() || at.Before(earliest) {
			earliest = at
		}
	}
	return earliest
}

// enforce applies the OnLost policy when the permit of g has entered a later phase than the job is in.
func (s *supervisor) enforce(g *guard) {
	s.graceEnd = time.Now().Add(g.deadline.grace)
	switch {
	case s.cfg.OnLost == Kill && g.phase == phaseKill:
		s.killed = true
		s.send(syscall.SIGKILL)
		g.report.printf(event{Event: "killed"}, "killed the command, which must not outlive its permit")
	case s.cfg.OnLost != Keep && s.phase == phaseRun:
		s.send(s.cfg.Signal, syscall.SIGCONT) // a stopped process cannot handle the signal
		g.warnEnding()
	}
}

// stopLeftovers stops processes that outlived the command, first with the stop signal and then with
// SIGKILL. It reports whether they are still worth waiting for.
func (s *supervisor) stopLeftovers() bool {
	overdue := time.Since(s.job.exitedAt) - s.tightest().grace // negative during the grace period
	sig := s.cfg.Signal
	if overdue >= 0 {
		sig = syscall.SIGKILL
	}
	if sig != s.leftoverSig {
		s.leftoverSig = sig
		s.send(sig, syscall.SIGCONT)
	}
	return overdue < zombieTimeout
}

// send sends signals to the job, and reports failures.
func (s *supervisor) send(signals ...syscall.Signal) {
	for _, sig := range signals {
		if err := s.job.signal(sig); err != nil {
			s.report.printf(event{Event: "failed", Error: err.Error()}, "cannot signal the command: %v", err)
		}
	}
}

// exitStatus returns the job's status. Under the Kill policy, it returns StatusLost instead if the supervisor or
// the watchdog has ended the job.
func (s *supervisor) exitStatus() int {
	if s.cfg.OnLost == Kill && (s.endedBySupervisor() || s.endedByWatchdog()) {
		return StatusLost
	}
	return s.job.status
}

// endedBySupervisor reports whether the job has ended because of a signal from enforce. That can be so even if a late
// renewal has saved the permit.
func (s *supervisor) endedBySupervisor() bool {
	if s.phase != phaseRun || s.killed {
		return true
	}
	if s.graceEnd.IsZero() {
		return false // it was never signaled
	}

	// On a busy machine, the signal can take longer than the grace period to reach the job.
	if s.job.status == signalStatus(s.cfg.Signal) {
		return true
	}

	// A job that has outlived the grace period has ignored the signal. In doubt, it has obeyed, because its status
	// could be 0 although its work is unfinished.
	outlivedGrace := s.job.aliveAt.After(s.graceEnd)
	return !outlivedGrace
}

// endedByWatchdog reports whether a SIGKILL came at the end of a permit. The watchdog does not report what it does.
func (s *supervisor) endedByWatchdog() bool {
	atEnd := slices.ContainsFunc(s.guards, func(g *guard) bool { return g.remaining() <= g.deadline.lead })
	return atEnd && s.job.status == signalStatus(syscall.SIGKILL)
}
