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
	// pollInterval bounds every sleep, because timers do not advance while the machine is suspended.
	pollInterval = 100 * time.Millisecond
	// zombieTimeout is how long to wait for killed processes that their parent does not reap.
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
	armedFor     time.Time      // the deadline that the watchdog has
	failingSince time.Time      // zero while renewals succeed
	warned       bool           // failing renewals were reported
	leftoverSig  syscall.Signal // the last signal sent to processes that outlived the command
}

// supervise runs the job until all of its processes have exited, and returns the exit status. An error
// means that the job did not start.
func (r *Runner) supervise(p *client.Permit, path string, args []string) (status int, err error) {
	runtime.LockOSThread() // see startJob
	defer runtime.UnlockOSThread()

	s := &supervisor{Runner: r, permit: p, deadline: newDeadline(p.Lease(), r.cfg.Grace)}
	s.watchdog, err = startWatchdog()
	if err != nil {
		return StatusCannotRun, fmt.Errorf("start watchdog: %w", err)
	}
	defer s.watchdog.stop()

	// If semctl is stopped before it has sent the job's PID, the watchdog kills semctl instead, and the
	// parent-death signal kills the command.
	s.deadline.update(time.Now(), p.Remaining(), nil)
	s.watchdog.arm(os.Getpid(), s.watchdogDeadline())
	if err := p.Err(); err != nil {
		return StatusLost, err
	}

	s.job, err = startJob(path, args, jobEnv(p))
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

// loop returns when the job has ended. SIGCHLD wakes it like any other signal.
func (s *supervisor) loop() {
	lost := s.permit.Lost() // not its context, which outlasts an outage with FailOpen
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
			lost = nil // it stays closed, and must wake the loop only once
		case <-time.After(min(untilNextPhase, pollInterval)):
		}
	}
}

func (s *supervisor) handleSignal(sig os.Signal) {
	switch {
	case slices.Contains(stopSignals(), sig):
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
	remaining := s.permit.Remaining()
	lost := s.permit.Err() // read last: a permit revoked in between must not look like an expired one
	next, untilNextPhase := s.deadline.update(now, remaining, lost)

	// The deadline jitters with every reading of the clocks. Only a real change is worth a write.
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

// exitStatus returns the job's status, or StatusLost if the job ended because of the permit. A job
// that exits within its grace period counts as stopped, even if a late renewal saved the permit.
func (s *supervisor) exitStatus() int {
	bySupervisor := s.phase != phaseRun || time.Since(s.signaledAt) <= s.deadline.grace
	byWatchdog := s.job.status == signalStatus(syscall.SIGKILL) && s.permit.Remaining() <= s.deadline.lead
	if s.cfg.OnLost == Kill && (bySupervisor || byWatchdog) {
		return StatusLost
	}
	return s.job.status
}
