//go:build unix

package guard

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/job"
)

const (
	// glance is how often everything is looked at, whatever happens: timers stand still in suspend.
	glance = 100 * time.Millisecond
	// ghosts is how long processes that were killed may take to vanish.
	ghosts = 2 * time.Second
	// stopping is how long it may take until we are stopped, once that was asked for.
	stopping = time.Second
	// worthTelling is for how long renewals fail before anybody is told: a new leader is found sooner, and after one
	// failure up to a second passes until the next attempt.
	worthTelling = 2 * time.Second
)

// watch sees a command to its end.
type watch struct {
	*Guard
	permit   *client.Permit
	job      *job.Job
	signals  <-chan os.Signal
	deadline deadline

	done    step      // what the permit has asked for so far
	blamed  bool      // if the command ends, it is because of the permit
	asked   time.Time // when the command was last asked to end because of it
	seen    bool      // that the permit is lost
	failing time.Time // since when renewals fail
	worried bool      // that has been told
	allowed time.Time // until when the guardian lets the command go on
	halted  time.Time // when the terminal had stopped the command, and we asked to be stopped too
	left    time.Time // when the command had ended, leaving others in its group
	killing time.Time // when those were killed
}

// run returns the status to exit with, once nothing of the command runs any more.
func (w *watch) run() int {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case s := <-w.signals:
			w.signal(s.(syscall.Signal))
		case other, ok := <-w.Capacity.found():
			w.heard(other, ok)
		case <-w.lost():
		case <-timer.C:
			if time.Since(w.halted) > stopping {
				w.proceed() // nobody has let us stop
			}
		}
		w.job.Reap()
		if w.over() {
			return w.status()
		}
		wait := w.heed()
		if w.halted.IsZero() && w.job.StopWith() {
			w.halted = time.Now()
		}
		timer.Reset(min(wait, glance))
	}
}

// lost is closed when the permit is lost, until that has been seen.
func (w *watch) lost() <-chan struct{} {
	if w.seen {
		return nil
	}
	return w.permit.Context().Done()
}

// signal passes a signal on to the command and all that it has started.
func (w *watch) signal(s syscall.Signal) {
	switch {
	case s == syscall.SIGCONT:
		w.proceed()
	case slices.Contains(passedOn(), s):
		w.send(s)
	}
}

// send tells of a failure, and goes on: the next thing to do is the same.
func (w *watch) send(s syscall.Signal) {
	if err := w.job.Signal(s); err != nil {
		w.Report.say(event{Event: "failed", Error: err.Error()}, "%v", err)
	}
}

// proceed lets the command go on when we do.
func (w *watch) proceed() {
	if !w.halted.IsZero() {
		w.halted = time.Time{}
		w.job.Continue()
	}
}

// heed acts on the state of the permit, and returns when to look again.
func (w *watch) heed() time.Duration {
	if !w.permit.Held() || w.done == kill {
		return glance
	}
	lost := w.permit.Err()
	next, wait := w.deadline.look(time.Now(), w.permit.Remaining(), lost)
	w.seen = lost != nil
	w.allow(lost)
	if lost == nil {
		w.worry()
	}
	if next > w.done && w.OnLost != Ignore && (w.OnLost == Kill || w.done == goOn) {
		w.act(next, lost)
	}
	if next == goOn && w.done == ask {
		w.done = goOn // it was renewed in the end
	}
	if w.done == goOn && time.Since(w.asked) > w.deadline.grace {
		w.blamed = false // who ends within its grace does as it was asked; this one has gone on
	}
	var reason *client.LostError
	if errors.As(lost, &reason) {
		w.Report.lost(reason)
	}
	return wait
}

// worry tells when the permit has not been renewed for a while, and when it is again.
func (w *watch) worry() {
	why := w.permit.RenewErr()
	switch {
	case why == nil:
		if w.worried {
			w.Report.renewed(w.permit)
		}
		w.failing, w.worried = time.Time{}, false
	case w.failing.IsZero():
		w.failing = time.Now()
	case !w.worried && time.Since(w.failing) >= worthTelling:
		w.worried = true
		w.Report.unrenewed(w.permit, why)
	}
}

// allow has the guardian kill the command should we not come to it, as when we are stopped: a moment after we would
// have done so, and before the permit ends.
func (w *watch) allow(lost error) {
	end := w.deadline.latest(w.deadline.ends)
	if lost == nil && w.OnLost == Kill && end.Sub(w.allowed).Abs() > w.deadline.lead/4 {
		w.allowed = end
		w.job.Allow(time.Until(end))
	}
}

// act ends the command, or asks it to end.
func (w *watch) act(next step, lost error) {
	w.done, w.blamed, w.asked = next, w.OnLost == Kill, time.Now()
	if next == kill && w.OnLost == Kill {
		w.send(syscall.SIGKILL)
		w.Report.killed(w.permit)
		return
	}
	w.send(w.Signal)
	w.send(syscall.SIGCONT) // who is stopped cannot heed it
	if lost == nil {
		w.worried = true
		w.Report.ending(w.permit)
	}
}

// over says whether nothing is left of the command. What it has left running in its group is ended first.
func (w *watch) over() bool {
	if _, ended := w.job.Ended(); !ended {
		return false
	}
	if !w.job.Running() {
		return true
	}
	now := time.Now()
	switch {
	case w.left.IsZero():
		w.left = now
		w.send(w.Signal)
		w.send(syscall.SIGCONT)
	case w.killing.IsZero() && now.Sub(w.left) >= w.leftoverGrace():
		w.killing = now
		w.send(syscall.SIGKILL)
	case !w.killing.IsZero() && now.Sub(w.killing) >= ghosts:
		return true // they have ended, but nobody takes note of it
	}
	return false
}

// leftoverGrace is what those get whom the command has left behind, also without a lease.
func (w *watch) leftoverGrace() time.Duration { return min(w.deadline.grace, maxGrace) }

func (w *watch) status() int {
	status, _ := w.job.Ended()
	byGuardian := w.OnLost == Kill && status == 128+int(syscall.SIGKILL) && w.permit.Remaining() <= w.deadline.lead
	if w.blamed || byGuardian {
		return StatusLost
	}
	return status
}
