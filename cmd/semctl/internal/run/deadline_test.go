package run

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semaphore"
)

func TestDeadlinePhases(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	type step struct {
		at, remaining time.Duration
		lost          error
		want          phase
	}
	for name, steps := range map[string][]step{
		"lease runs out": {
			{0, 5251 * ms, nil, phaseRun}, {1 * ms, 5250 * ms, nil, phaseStop},
			{5000 * ms, 251 * ms, nil, phaseStop}, {5001 * ms, 250 * ms, nil, phaseKill},
		},
		"renewed during the grace period": {{0, 2 * s, nil, phaseStop}, {1 * s, 30 * s, nil, phaseRun}},
		"revoked": {
			{0, 20 * s, nil, phaseRun}, {0, 0, client.ErrNotHeld, phaseStop},
			{4 * s, 0, client.ErrNotHeld, phaseStop}, {5 * s, 0, client.ErrNotHeld, phaseKill},
		},
		"revoked near the end of the lease": {{0, 2 * s, nil, phaseStop}, {1750 * ms, 0, client.ErrNotHeld, phaseKill}},
		"expired during suspend":            {{0, 30 * s, nil, phaseRun}, {1 * s, 0, client.ErrNotRenewed, phaseKill}},
	} {
		start, d := time.Now(), newDeadline(30*s, 0)
		for _, step := range steps {
			if got, _ := d.update(start.Add(step.at), step.remaining, step.lost); got != step.want {
				t.Errorf("%s, at %v: got phase %d, want %d", name, step.at, got, step.want)
			}
		}
	}
}

func TestDeadlineFollowsAShorterLease(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		lease  time.Duration // after 10 s of a lease of 30 s
		reason client.LeaseReason
		want   phase // when the next renewal is due
	}{
		"MAXLEASE is far lower":                {3 * s, client.LeaseMaxLease, phaseRun},
		"MAXLEASE is lower, and the end stays": {20 * s, client.LeaseMaxLease, phaseRun},
		"another client has set a length":      {3 * s, client.LeaseNone, phaseRun},
		"MAXHOLD is near":                      {20 * s, client.LeaseMaxHold, phaseStop},
	} {
		start := time.Now()
		d := newDeadline(30*s, 14*s)
		d.update(start, 30*s, nil)

		d.fit(tt.lease, tt.reason)
		d.update(start.Add(10*s), tt.lease, nil)

		if got, _ := d.update(start.Add(10*s+tt.lease/3), tt.lease*2/3, nil); got != tt.want {
			t.Errorf("%s: got phase %d, want %d", name, got, tt.want)
		}
	}
}

func TestGraceReturnsWithTheLease(t *testing.T) {
	d := newDeadline(30*time.Second, 14*time.Second)
	want := d

	d.fit(time.Second, client.LeaseMaxLease)
	d.fit(30*time.Second, client.LeaseNone)

	if d != want {
		t.Errorf("got %+v, want %+v", d, want)
	}
}

func TestGraceLeavesTimeToRenew(t *testing.T) {
	for _, lease := range []time.Duration{client.MinLease, 500 * time.Millisecond, 30 * time.Second, time.Hour} {
		d := newDeadline(lease, 24*time.Hour)
		elapsed := lease/3 + lease/10
		if got, _ := d.update(time.Now(), lease-semaphore.LeaseMargin(lease)-elapsed, nil); got != phaseRun {
			t.Errorf("lease %v: the job is signaled after only %v", lease, elapsed)
		}
	}
}
