package history

import (
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// Applied adds the effects of a log entry or of a call of Redis to the history. The backend must call it for all of them,
// whichever server the requests came through. It does not block.
func (h *History) Applied(at time.Time, expired []semaphore.Expiry, changes []semaphore.Change) {
	for _, expiry := range expired {
		// The event of a deletion stands for the leases that it has ended.
		if !expiry.Deleted && h.remembers(expiry.Key) {
			h.add(expiry.Key, describeExpiry(at, expiry))
		}
	}
	for _, change := range changes {
		if change.Kind == semaphore.ChangeRestored {
			h.noteRestore(at)
		} else if h.remembers(change.Key) {
			h.add(change.Key, describeChange(at, &change))
		}
	}
}

// Missed records that Applied may have missed events of any semaphore until now. It does not block.
func (h *History) Missed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.missedAt = time.Now()
}

// remembers reports whether the events of a semaphore belong in the history.
func (h *History) remembers(key string) bool { return h.isOn() && h.exporter.Matches(key) }

func describeExpiry(at time.Time, expiry semaphore.Expiry) *wire.Event {
	e := &wire.Event{TimeMS: at.UnixMilli(), Type: wire.EventExpired}
	describeGrant(e, expiry)
	if expiry.Reason != semaphore.LeaseNone {
		e.LeaseReason = expiry.Reason.String()
	}
	return e
}

// describeChange leaves the type empty for a kind that only a later release knows.
func describeChange(at time.Time, change *semaphore.Change) *wire.Event {
	e := &wire.Event{TimeMS: at.UnixMilli(), User: shorten(change.User)}
	if change.HasGroup {
		e.Group = new(shorten(change.Group))
	}
	if change.Before != change.After {
		e.Changes = wire.NewSettingChanges(change.Before, change.After)
	}

	switch change.Kind {
	case semaphore.ChangeCreated:
		e.Type = wire.EventCreated
	case semaphore.ChangeResized:
		e.Type = wire.EventResized
	case semaphore.ChangeGroup:
		e.Type = wire.EventGroupChanged
	case semaphore.ChangePaused:
		e.Type = wire.EventPaused
		e.PausedMS = new(wire.DelayMillis(change.Paused))
	case semaphore.ChangeDeleted:
		e.Type = wire.EventDeleted
	case semaphore.ChangeReleased:
		e.Type = wire.EventReleased
		describeGrant(e, change.Grant)
	case semaphore.ChangeCapacity, semaphore.ChangeCapacityAwaited:
		e.Type = wire.EventClientCapacity
		e.Waiting = change.Kind == semaphore.ChangeCapacityAwaited
		describeGrant(e, change.Grant)
	case semaphore.ChangeRedisRestored:
		e.Type = wire.EventRedisRestored
	}
	return e
}

func describeGrant(e *wire.Event, grant semaphore.Expiry) {
	e.EventHolder = wire.EventHolder{
		Holder:  shorten(grant.Holder),
		Label:   shorten(grant.Label),
		Token:   grant.Token,
		Permits: grant.Permits,
		HeldMS:  grant.Held.Milliseconds(),
	}
	if grant.Group != "" {
		e.Group = new(shorten(grant.Group))
	}
}

// shorten returns a copy of a text, or of its start and an ellipsis. A slice would keep all of it in memory.
func shorten(text string) string {
	if len(text) <= maxEventText {
		return strings.Clone(text)
	}
	const ellipsis = "…"
	start := text[:maxEventText-len(ellipsis)]
	return strings.ToValidUTF8(start, "") + ellipsis // the cut may have split a character
}

// add adds an event, which must not be modified afterwards. If there are too many of its type, it drops the oldest.
func (h *History) add(key string, e *wire.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.recordOf(key)
	if e.Type == "" {
		r.missedAt = time.Now()
		return
	}
	if e.Type == wire.EventDeleted {
		h.stopSampling(r)
	}
	r.eventAt = time.Now()
	r.isUnexplained = false

	sameType := func(other *wire.Event) bool { return other.Type == e.Type }
	count := 0
	for _, other := range r.events {
		if sameType(other) {
			count++
		}
	}
	if count == maxEvents {
		oldest := slices.IndexFunc(r.events, sameType)
		if r.omitted == nil {
			r.omitted = map[string]int64{}
		}
		r.omitted[e.Type]++
		r.events = slices.Delete(r.events, oldest, oldest+1)
	}

	// The event of another server can arrive after a later one. A log has the right order, whatever its leaders' clocks say.
	place := len(r.events)
	for h.cfg.RedisMode && place > 0 && r.events[place-1].TimeMS > e.TimeMS {
		place--
	}
	r.events = slices.Insert(r.events, place, e)
}

// noteRestore records that a backup has replaced all semaphores.
func (h *History) noteRestore(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restoredAt = at
}
