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
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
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
	guards   []*guard // one for each permit; empty once a service is ready
	job      *job
	watchdog *watchdog

	phase    phase         // the latest phase of any guard; goes back to phaseRun if a late renewal succeeds
	grace    time.Duration // the shortest grace period of the guards; keeps its value when they are dropped
	graceEnd time.Time     // the end of the grace period after the job was last signaled because of a permit
	killed   bool          // enforce has sent SIGKILL
	armedFor time.Time     // the deadline that checkLeases last sent to the watchdog

	probeResult <-chan error // delivers whether a service got ready in time; nil for any other job
	onReady     func()       // begins to release the permits, and does not block
	notReady    bool         // the service is being stopped because it was not ready in time

	// The supervisor shuts the job down, whatever its permits say, if the command has exited or is not ready in time.
	shutdownAt  time.Time      // when that began, or zero
	shutdownSig syscall.Signal // the last signal that shutDown has sent
}

// supervise runs the job until all of its processes have exited, and returns the exit status. An error
// means that the job did not start. If the job is a service, supervise calls onReady when it no longer needs its permits.
func (r *Runner) supervise(held claims, path string, args, env []string, onReady func()) (status int, err error) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()

	s := &supervisor{Runner: r, onReady: onReady}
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
	s.grace = s.tightest().grace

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

	if r.cfg.UntilReady != nil {
		result, stopProbing := r.cfg.UntilReady.start(r.cfg.ReadyTimeout)
		defer stopProbing()
		s.probeResult = result
	}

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
		if s.job.exited() && s.shutdownAt.IsZero() {
			s.shutdownAt = s.job.exitedAt // the processes that remain would work without a permit
		}
		if !s.shutdownAt.IsZero() {
			worthWaiting := s.shutDown()
			if !worthWaiting {
				return
			}
		}

		untilNextPhase := s.checkLeases()
		s.job.relayStop()

		// A service that is being stopped keeps its permits until it has ended, even if it answers its probe meanwhile.
		probeResult := s.probeResult
		if s.stopping() {
			probeResult = nil
		}

		select {
		case sig := <-s.signals:
			s.handleSignal(sig)
		case err := <-probeResult:
			s.handleProbe(err)
		case <-losses:
		case <-time.After(min(untilNextPhase, pollInterval)):
		}
	}
}

// stopping reports whether the supervisor is about to kill the job, unless that exits first.
func (s *supervisor) stopping() bool {
	permitEnds := s.cfg.OnLost == Kill && (s.phase != phaseRun || s.killed)
	return permitEnds || !s.shutdownAt.IsZero()
}

// handleProbe frees a service from its permits if err is nil, and otherwise begins to stop it.
func (s *supervisor) handleProbe(err error) {
	if err != nil {
		s.notReady = true
		s.shutdownAt = time.Now()
		s.report.printf(event{Event: "unready", Error: err.Error()},
			"not ready after %s; stopping the command: %v", termtext.FormatDuration(s.cfg.ReadyTimeout), err)
		return
	}

	// No lease may end the service from now on, or decide its exit status. The watchdog still kills it if semctl dies.
	s.guards = nil
	s.graceEnd = time.Time{}
	s.watchdog.arm(-s.job.pid, time.Time{})

	s.report.emit(event{Event: "ready"})
	s.onReady()
}

func (s *supervisor) handleSignal(sig os.Signal) {
	switch {
	case slices.Contains(terminationSignals(), sig):
		s.forward(sig.(syscall.Signal))
		s.send(syscall.SIGCONT) // a stopped process cannot handle the signal
	case slices.Contains(forwardedSignals(), sig):
		s.forward(sig.(syscall.Signal))
	case sig == syscall.SIGCONT && s.job.suspended():
		s.job.resume()
	}
}

// forward passes on a signal that semctl has received.
//
// A service gets it only in its main process, as it would from systemd or a container runtime. That process manages its
// workers, which a signal such as the SIGHUP for a reload would kill.
func (s *supervisor) forward(sig syscall.Signal) {
	if s.cfg.UntilReady == nil || s.job.exited() {
		s.send(sig)
		return
	}
	s.reportUnsent(syscall.Kill(s.job.pid, sig)) // the command is not reaped yet, so the PID is still its own
}

// checkLeases acts on the state of the permits, and returns the time until one of them enters its next phase.
func (s *supervisor) checkLeases() time.Duration {
	if len(s.guards) == 0 {
		return client.Forever
	}

	untilNextPhase := client.Forever
	urgent := s.guards[0]
	for _, g := range s.guards {
		untilNextPhase = min(untilNextPhase, g.update())
		if g.phase > urgent.phase {
			urgent = g
		}
	}
	s.grace = s.tightest().grace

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

// shutDown stops the processes of the job, first with the stop signal and then with SIGKILL. It reports whether they are
// still worth waiting for. The command itself always is.
func (s *supervisor) shutDown() bool {
	overdue := time.Since(s.shutdownAt) - s.grace // negative during the grace period
	sig := s.cfg.Signal
	if overdue >= 0 {
		sig = syscall.SIGKILL
	}
	if sig != s.shutdownSig {
		s.shutdownSig = sig
		s.send(sig, syscall.SIGCONT)
	}
	return overdue < zombieTimeout || !s.job.exited()
}

// send sends signals to the job, and reports failures.
func (s *supervisor) send(signals ...syscall.Signal) {
	for _, sig := range signals {
		s.reportUnsent(s.job.signal(sig))
	}
}

// reportUnsent reports the error, if any, of sending a signal.
func (s *supervisor) reportUnsent(err error) {
	if err != nil {
		s.report.printf(event{Event: "failed", Error: err.Error()}, "cannot signal the command: %v", err)
	}
}

// exitStatus returns the job's status, or StatusNotReady. Under the Kill policy, it returns StatusLost instead if the
// supervisor or the watchdog has ended the job because of a permit.
func (s *supervisor) exitStatus() int {
	if s.notReady {
		return StatusNotReady
	}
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
