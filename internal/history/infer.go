package history

import (
	"time"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// In Redis mode, a server is told only of its own changes. This file infers those of other servers: they are the
// difference between a sample and the state that the events so far explain.

// explained is the state of a semaphore after its last sample and this server's changes since.
type explained struct {
	setup    semaphore.Setup
	paused   time.Duration // what was left of the pause at pausedAt
	pausedAt time.Time
}

// noteOwnChange keeps a change through this server from being inferred a second time.
func (r *record) noteOwnChange(at time.Time, change *semaphore.Change) {
	switch change.Kind {
	case semaphore.ChangeCapacity:
		r.capacityChangedAt = at
	case semaphore.ChangeCreated, semaphore.ChangeResized, semaphore.ChangePaused, semaphore.ChangeDeleted:
		r.changedAt = at
	}
	if r.explained == nil {
		return
	}

	switch change.Kind {
	case semaphore.ChangeCapacity:
		r.explained.setup.Capacity = change.After.Capacity
	case semaphore.ChangeCreated:
		r.explained = &explained{setup: change.After}
	case semaphore.ChangeResized:
		// Another server's change may have come first.
		r.inferSetup(at, change.Before, r.info.CapacitySource)
		r.explained.setup = change.After
	case semaphore.ChangePaused:
		r.explained.paused = change.Paused
		r.explained.pausedAt = at
	}
}

// inferEvents adds the events that explain a new sample, whose read has begun at readAt. r.info is the previous one.
func (r *record) inferEvents(info *semaphore.Info, readAt time.Time) {
	if r.info != nil {
		r.inferExpirations(info, readAt)
	}

	// A sample that lacks this server's latest change would seem to undo it.
	if r.changedAt.After(readAt) {
		return
	}
	setup := semaphore.Setup{Capacity: semaphore.SomeInt(info.Capacity), Settings: info.Settings}
	if r.explained == nil {
		r.explained = &explained{setup: setup, paused: info.Paused, pausedAt: readAt}
		return
	}

	// While requests wait, a sample has the CAPACITY of the next one, which is not in force yet.
	mayBeAwaited := info.CapacitySource == semaphore.CapacityFromClients && info.Waiters > 0
	if mayBeAwaited || r.capacityChangedAt.After(readAt) {
		setup.Capacity = r.explained.setup.Capacity
	}
	r.inferSetup(readAt, setup, info.CapacitySource)
	r.inferPause(readAt, info.Paused)
}

func (r *record) inferExpirations(info *semaphore.Info, readAt time.Time) {
	expirations := max(0, info.Counters.Expirations-r.info.Counters.Expirations)
	reported := min(expirations, r.reportedExpirations)
	r.reportedExpirations -= reported
	if expirations > reported {
		r.add(&wire.Event{TimeMS: readAt.UnixMilli(), Type: wire.EventExpired, Inferred: true, Count: expirations - reported})
	}
}

func (r *record) inferSetup(at time.Time, found semaphore.Setup, source semaphore.CapacitySource) {
	before := r.explained.setup
	if before == found {
		return
	}
	r.explained.setup = found

	e := &wire.Event{TimeMS: at.UnixMilli(), Type: wire.EventResized, Inferred: true, Changes: wire.NewSettingChanges(before, found)}
	if source == semaphore.CapacityFromClients && before.Settings == found.Settings {
		e.Type = wire.EventClientCapacity
	}
	r.add(e)
}

func (r *record) inferPause(at time.Time, paused time.Duration) {
	// A pause that runs out is no event. The factor and the margin allow for a read that took long.
	const margin = time.Second
	resumed := paused == 0 && r.explained.paused > 2*at.Sub(r.explained.pausedAt)+margin
	if resumed || paused > r.explained.paused {
		r.add(&wire.Event{TimeMS: at.UnixMilli(), Type: wire.EventPaused, Inferred: true, PausedMS: new(wire.DelayMillis(paused))})
	}
	r.explained.paused = paused
	r.explained.pausedAt = at
}
