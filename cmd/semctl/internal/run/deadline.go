package run

import (
	"errors"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semaphore"
)

// phase is how close a permit is to its end.
type phase int

const (
	phaseRun  phase = iota // the job may run
	phaseStop              // the job is in its grace period
	phaseKill              // the job must be killed
)

// deadline decides when to stop a job. The package documentation shows the timeline.
type deadline struct {
	fullGrace time.Duration // the grace period for the lease that the job started with

	grace time.Duration // from the stop signal to SIGKILL
	lead  time.Duration // from SIGKILL to the end of the permit
	end   time.Time     // the end of the permit, unless it is renewed
}

// newDeadline returns the deadline for a lease. A zero grace selects the default.
func newDeadline(lease, grace time.Duration) deadline {
	if grace == 0 {
		grace = min(lease/6, 10*time.Second)
	}
	grace = min(grace, MaxGrace(lease))
	return deadline{fullGrace: grace, grace: grace, lead: killLead(lease)}
}

// killLead is the time reserved for the kernel to kill the job.
func killLead(lease time.Duration) time.Duration {
	return min(max(lease/50, 30*time.Millisecond), 250*time.Millisecond)
}

// MaxGrace returns the longest grace period that fits into lease. The client starts to renew after a third of
// the lease. The renewal gets at least another eighth of the lease to succeed, before the job receives the stop
// signal.
func MaxGrace(lease time.Duration) time.Duration {
	spare := lease - lease/3 - lease/8 - semaphore.LeaseMargin(lease) - killLead(lease)
	return max(0, min(lease/2, spare)).Truncate(time.Millisecond)
}

// fit adapts grace and lead to the lease that the server now grants. After MAXLEASE was lowered, the job could otherwise
// be signaled before the next renewal is even due.
func (d *deadline) fit(lease time.Duration, reason client.LeaseReason) {
	// No renewal extends a lease that ends at MAXHOLD, so the job can use all of it for its grace period.
	if reason == client.LeaseMaxHold {
		return
	}
	d.grace = min(d.fullGrace, MaxGrace(lease))
	d.lead = killLead(lease)
}

// update records the permit's remaining time, or the error with which it was lost. It returns the
// current phase and the time until the next one.
func (d *deadline) update(now time.Time, remaining time.Duration, lost error) (phase, time.Duration) {
	switch {
	case lost == nil:
		d.end = now.Add(remaining)
	case errors.Is(lost, client.ErrNotHeld):
		// The permit was revoked, for example by "semctl release" or by a lower MAXHOLD. The job still gets its grace
		// period, but not beyond the time at which the permit would have ended anyway.
		d.end = now.Add(min(d.end.Sub(now), d.grace+d.lead))
	default:
		d.end = now // the lease has run out, or cannot be renewed any more
	}

	untilKill := d.end.Sub(now) - d.lead
	switch {
	case untilKill <= 0:
		return phaseKill, client.Forever
	case untilKill <= d.grace:
		return phaseStop, untilKill
	default:
		return phaseRun, untilKill - d.grace
	}
}
