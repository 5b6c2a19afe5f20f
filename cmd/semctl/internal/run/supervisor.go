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

// supervisor runs one job and stops it before its permit ends.
type supervisor struct {
	*Runner
	permit   *client.Permit
	job      *job
	watchdog *watchdog
	deadline deadline

	phase        phase          // goes back to phaseRun if a late renewal succeeds
	signaledAt   time.Time      // when the job was last signaled because of the permit
	armedFor     time.Time      // the deadline that checkLease last sent to the watchdog
	failingSince time.Time      // zero while renewals succeed
	warned       bool           // the user was told that the lease is in danger, and not yet that it was renewed
	leftoverSig  syscall.Signal // the last signal sent to processes that outlived the command
}

// supervise runs the job until all of its processes have exited, and returns the exit status. An error
// means that the job did not start.
func (r *Runner) supervise(p *client.Permit, path string, args, env []string) (status int, err error) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()

	s := &supervisor{Runner: r, permit: p, deadline: newDeadline(p.Lease(), r.cfg.Grace)}
	s.watchdog, err = startWatchdog()
	if err != nil {
		return StatusCannotRun, fmt.Errorf("start watchdog: %w", err)
	}
	defer s.watchdog.stop()

	// semctl could be stopped (SIGSTOP) after it has started the job, but before it has told the watchdog the
	// job's PID. So first arm the watchdog with semctl's own PID. If it kills semctl, Linux kills the command
	// too; see bindToParent.
	s.deadline.update(time.Now(), p.Remaining(), nil)
	s.watchdog.arm(os.Getpid(), s.watchdogDeadline())
	if err := p.Err(); err != nil {
		return StatusLost, err
	}

	s.job, err = startJob(path, args, env)
	if err != nil {
		return StatusCannotRun, fmt.Errorf("start %s: %w", path, err)
	}
	s.watchdog.arm(-s.job.pid, s.watchdogDeadline()) // as for kill(2), a negative PID names the group
	defer passTerminal(s.job.pid, syscall.Getpgrp())

	r.report.started(p, s.job.pid)
	s.loop()
	status = s.exitStatus()
	r.report.emit(event{Event: "ended", Status: &status})
	return status, nil
}

// loop supervises the job until it has ended. When a child exits, SIGCHLD arrives on s.signals and wakes the
// loop.
func (s *supervisor) loop() {
	// Watch Lost and not the permit's context. With FailOpen, a loss during an outage does not cancel the
	// context.
	lost := s.permit.Lost()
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

		untilNextPhase := s.checkLease()
		s.job.relayStop()

		select {
		case sig := <-s.signals:
			s.handleSignal(sig)
		case <-lost:
			lost = nil // a closed channel is always ready, and would make the loop spin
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

// checkLease acts on the state of the permit, and returns the time until the next phase.
func (s *supervisor) checkLease() time.Duration {
	now := time.Now()

	// Read Err after Remaining. In the other order, a permit that is revoked between the two calls would yield no
	// error and no remaining time, and the job would be killed without its grace period.
	remaining := s.permit.Remaining()
	lost := s.permit.Err()
	next, untilNextPhase := s.deadline.update(now, remaining, lost)

	// The deadline comes from two clocks, so it differs slightly on every call. Tell the watchdog only if it has
	// really moved, as after a renewal.
	killAt := s.watchdogDeadline()
	if killAt.Sub(s.armedFor).Abs() > s.deadline.lead/4 {
		s.armedFor = killAt
		s.watchdog.arm(-s.job.pid, killAt)
	}

	if lost != nil {
		s.report.lost(lost)
	} else {
		s.warnRenewal()
	}

	if next > s.phase {
		s.enforce(next)
	}
	s.phase = next
	return untilNextPhase
}

// watchdogDeadline returns when the watchdog must kill the job: after the supervisor would have, and
// before the permit ends. Zero means never.
func (s *supervisor) watchdogDeadline() time.Time {
	if s.cfg.OnLost != Kill || s.permit.Lease() == client.Forever {
		return time.Time{}
	}
	return s.deadline.end.Add(-s.deadline.lead / 2)
}

// enforce applies the OnLost policy when the permit enters a later phase.
func (s *supervisor) enforce(next phase) {
	s.signaledAt = time.Now()
	switch {
	case s.cfg.OnLost == Kill && next == phaseKill:
		s.send(syscall.SIGKILL)
		s.report.printf(event{Event: "killed"}, "killed the command, which must not outlive its permit")
	case s.cfg.OnLost != Keep && s.phase == phaseRun:
		s.send(s.cfg.Signal, syscall.SIGCONT) // a stopped process cannot handle the signal
		if left := s.permit.Remaining(); left > 0 {
			s.warned = true
			s.report.printf(event{Event: "ending", RemainingMS: left.Milliseconds()},
				"lease expires in %s; asking the command to stop", termtext.FormatDuration(left))
		}
	}
}

// warnRenewal reports when renewals have been failing for a while, and when they recover.
func (s *supervisor) warnRenewal() {
	err := s.permit.RenewErr()
	switch {
	case err == nil:
		s.failingSince = time.Time{}
		if s.warned && s.phase == phaseRun {
			s.warned = false
			s.report.printf(event{Event: "renewed"}, "lease renewed")
		}
	case s.failingSince.IsZero():
		s.failingSince = time.Now()
	case !s.warned && time.Since(s.failingSince) >= warnAfter:
		s.warned = true
		left := s.permit.Remaining()
		s.report.printf(event{Event: "unrenewed", RemainingMS: left.Milliseconds(), Error: err.Error()},
			"cannot renew the lease, which expires in %s: %v", termtext.FormatDuration(left), err)
	}
}

// stopLeftovers stops processes that outlived the command, first with the stop signal and then with
// SIGKILL. It reports whether they are still worth waiting for.
func (s *supervisor) stopLeftovers() bool {
	overdue := time.Since(s.job.exitedAt) - s.deadline.grace // negative during the grace period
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
// the watchdog has ended the job. A job that exits within the grace period after the stop signal counts as
// stopped, even if a late renewal has saved the permit.
func (s *supervisor) exitStatus() int {
	bySupervisor := s.phase != phaseRun || time.Since(s.signaledAt) <= s.deadline.grace
	// The watchdog does not report what it does, so infer it from a SIGKILL that came at the end of the permit.
	byWatchdog := s.job.status == signalStatus(syscall.SIGKILL) && s.permit.Remaining() <= s.deadline.lead
	if s.cfg.OnLost == Kill && (bySupervisor || byWatchdog) {
		return StatusLost
	}
	return s.job.status
}
