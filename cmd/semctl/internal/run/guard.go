//go:build unix

package run

import (
	"context"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// warnAfter is how long renewals or a release must fail before semctl reports it. A leader election takes less.
const warnAfter = 2 * time.Second

// guard follows the lease of one permit.
type guard struct {
	*claim
	deadline deadline
	phase    phase

	// failedOpen means that the job has started without another of its permits, because of an outage. That outage
	// is likely to end this lease too, which must not stop the job that it has just let start.
	failedOpen bool

	failingSince time.Time // zero while renewals succeed
	warned       bool      // the user was told that the lease is in danger, and not yet that it was renewed
}

// remaining returns how long the permit lets the job run, unless it is renewed or revoked.
func (g *guard) remaining() time.Duration {
	if g.failedOpen {
		return client.Forever
	}
	return g.permit.Remaining()
}

// update sets the phase from the state of the permit, and reports changes of that state. It returns the time until the
// next phase.
func (g *guard) update() (untilNextPhase time.Duration) {
	now := time.Now()
	leaseBefore := g.permit.Lease()

	// Read Err after Remaining. In the other order, a permit that is revoked between the two calls would yield no
	// error and no remaining time, and the job would be killed without its grace period.
	remaining := g.remaining()
	lost := g.permit.Err()

	// A renewal can arrive between these calls too, so the remaining time may belong to either lease. The grace period
	// must fit the shorter one, or the job would be signaled too early. The reason is read last, so that a lease which
	// MAXHOLD has cut never shortens the grace period.
	lease := min(leaseBefore, g.permit.Lease())
	reason := g.permit.LeaseReason()
	g.deadline.fit(lease, reason)

	reasonToStop := lost
	if g.failedOpen {
		reasonToStop = context.Cause(g.permit.Context()) // every loss, except one to an outage
	}
	g.phase, untilNextPhase = g.deadline.update(now, remaining, reasonToStop)

	if lost != nil {
		g.report.lost(lost)
	} else {
		g.warnRenewal()
	}
	return untilNextPhase
}

// warnRenewal reports when renewals have been failing for a while, and when they recover.
func (g *guard) warnRenewal() {
	err := g.permit.RenewErr()
	switch {
	case err == nil:
		g.failingSince = time.Time{}
		if g.warned && g.phase == phaseRun {
			g.warned = false
			g.report.printf(event{Event: "renewed"}, "lease renewed")
		}
	case g.failingSince.IsZero():
		g.failingSince = time.Now()
	case !g.warned && time.Since(g.failingSince) >= warnAfter:
		g.warned = true
		left := g.permit.Remaining()
		g.report.printf(event{Event: "unrenewed", RemainingMS: left.Milliseconds(), Error: err.Error()},
			"cannot renew the lease, which expires in %s: %v", termtext.FormatDuration(left), err)
	}
}

// warnEnding reports that the job is asked to stop. If the permit is lost already, update has reported that instead.
func (g *guard) warnEnding() {
	left := g.permit.Remaining()
	if left == 0 {
		return
	}
	g.warned = true

	e := event{Event: "ending", RemainingMS: left.Milliseconds()}
	what := "lease expires"
	if reason := g.permit.LeaseReason(); reason == client.LeaseMaxHold {
		e.LeaseReason = string(reason)
		what = "the permit reaches the maximum hold time (MAXHOLD)"
	}
	g.report.printf(e, "%s in %s; asking the command to stop", what, termtext.FormatDuration(left))
}
