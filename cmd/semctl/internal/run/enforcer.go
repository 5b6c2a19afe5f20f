//go:build unix

package run

import (
	"slices"
	"syscall"
	"time"

	"github.com/semserver/semserver/client"
)

// enforcer applies the OnLost policy to a job, and keeps the watchdog ready to do the same.
type enforcer struct {
	onLost   OnLost
	signal   syscall.Signal // the stop signal
	guards   []*guard       // one for each permit; empty once a service is ready
	job      *job           // nil until the command has started
	watchdog *watchdog

	phase    phase         // the latest phase of any guard; goes back to phaseRun if a late renewal succeeds
	grace    time.Duration // the shortest grace period of the guards; keeps its value when they are dropped
	graceEnd time.Time     // the end of the grace period after the job was last signaled because of a permit
	killed   bool          // enforce has sent SIGKILL
	armedFor time.Time     // the deadline that the watchdog has
}

func newEnforcer(cfg Config, held claims, w *watchdog) *enforcer {
	e := &enforcer{onLost: cfg.OnLost, signal: cfg.Signal, watchdog: w}
	for _, c := range held {
		g := &guard{claim: c, deadline: newDeadline(c.permit.Lease(), cfg.Grace), failedOpen: held.failedOpen()}
		g.deadline.update(time.Now(), g.remaining(), nil)
		e.guards = append(e.guards, g)
	}
	e.grace = e.tightest().grace
	return e
}

// hasDropped reports whether dropPermits was called.
func (e *enforcer) hasDropped() bool { return len(e.guards) == 0 }

// willKill reports whether the job is about to be killed because of a permit, or has been.
func (e *enforcer) willKill() bool { return e.onLost == Kill && (e.phase != phaseRun || e.killed) }

// inGracePeriod reports whether the job has recently got the stop signal because of a permit.
func (e *enforcer) inGracePeriod() bool { return e.onLost != Keep && time.Now().Before(e.graceEnd) }

// dropPermits keeps any lease from ending the job, or deciding its status. The watchdog still kills it if semctl dies.
func (e *enforcer) dropPermits() {
	e.guards = nil
	e.graceEnd = time.Time{}
	e.armWatchdog()
}

// check acts on the state of the permits, and returns the time until one of them enters its next phase.
func (e *enforcer) check() time.Duration {
	if e.hasDropped() {
		return client.Forever
	}
	if e.killed {
		e.job.killAll() // a process may have forked
	}

	untilNextPhase := client.Forever
	urgent := e.guards[0]
	for _, g := range e.guards {
		untilNextPhase = min(untilNextPhase, g.update())
		if g.phase > urgent.phase {
			urgent = g
		}
	}
	e.grace = e.tightest().grace

	// The deadline comes from two clocks, so it differs slightly on every call. Tell the watchdog only if it has
	// really moved, as after a renewal.
	if e.watchdogDeadline().Sub(e.armedFor).Abs() > e.tightest().lead/4 {
		e.armWatchdog()
	}

	if urgent.phase > e.phase {
		e.enforce(urgent)
	}
	e.phase = urgent.phase
	return untilNextPhase
}

// enforce applies the OnLost policy when the permit of g has entered a later phase than the job is in.
func (e *enforcer) enforce(g *guard) {
	e.graceEnd = time.Now().Add(g.deadline.grace)
	switch {
	case e.onLost == Kill && g.phase == phaseKill:
		e.killed = true
		e.job.killAll()
		g.report.printf(event{Event: "killed"}, "killed the command, which must not outlive its permit")
	case e.onLost != Keep && e.phase == phaseRun:
		e.job.askToStop(e.signal)
		g.warnEnding()
	}
}

// tightest returns the shortest grace and the shortest lead of all permits.
func (e *enforcer) tightest() deadline {
	tightest := deadline{grace: client.Forever, lead: client.Forever}
	for _, g := range e.guards {
		tightest.grace = min(tightest.grace, g.deadline.grace)
		tightest.lead = min(tightest.lead, g.deadline.lead)
	}
	return tightest
}

// armWatchdog tells the watchdog the job's scope and deadline.
func (e *enforcer) armWatchdog() {
	e.armedFor = e.watchdogDeadline()
	e.watchdog.arm(order{Job: e.job.scope}, e.armedFor)
}

// watchdogDeadline returns when the watchdog must kill the job: after the enforcer would have, and
// before the first permit ends. Zero means never.
func (e *enforcer) watchdogDeadline() (earliest time.Time) {
	if e.onLost != Kill {
		return time.Time{}
	}
	for _, g := range e.guards {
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

// hasEndedJob reports whether the Kill policy has ended the job.
func (e *enforcer) hasEndedJob(hadLeftovers bool) bool {
	return e.onLost == Kill && (e.endedBySignal() || e.endedByWatchdog(hadLeftovers))
}

// endedBySignal reports whether the job has ended because of a signal from enforce. That can be so even if a late
// renewal has saved the permit.
func (e *enforcer) endedBySignal() bool {
	if e.willKill() {
		return true
	}
	if e.graceEnd.IsZero() {
		return false // it was never signaled
	}

	// On a busy machine, the signal can take longer than the grace period to reach the job.
	if e.job.status == signalStatus(e.signal) {
		return true
	}

	// A job that has outlived the grace period has ignored the signal. In doubt, it has obeyed, because its status
	// could be 0 although its work is unfinished.
	outlivedGrace := e.job.aliveAt.After(e.graceEnd)
	return !outlivedGrace
}

// endedByWatchdog reports whether a SIGKILL came at the end of a permit. The watchdog does not report what it does.
func (e *enforcer) endedByWatchdog(hadLeftovers bool) bool {
	atEnd := slices.ContainsFunc(e.guards, func(g *guard) bool { return g.remaining() <= g.deadline.lead })
	commandKilled := e.job.status == signalStatus(syscall.SIGKILL)
	return atEnd && (commandKilled || hadLeftovers) // semctl does not learn how a leftover has ended
}
