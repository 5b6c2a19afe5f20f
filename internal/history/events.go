package history

import (
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// Applied adds the effects of a log entry to the history. Every node of a cluster must call it, so that each knows all
// events, whichever node the requests came through. It does not block.
func (h *History) Applied(at time.Time, expired []semaphore.Expiry, changes []semaphore.Change) {
	for _, expiry := range expired {
		h.rememberExpiry(at, expiry)
	}
	for i := range changes {
		h.rememberChange(at, &changes[i])
	}
}

// Expired adds a lease that this server has found expired, if the history must infer changes. It does not block.
func (h *History) Expired(expiry semaphore.Expiry) {
	if h.infers {
		h.rememberExpiry(time.Now(), expiry)
	}
}

// Changed adds a change that this server has made, if the history must infer those of others. It does not block.
func (h *History) Changed(change semaphore.Change) {
	if h.infers {
		h.rememberChange(time.Now(), &change)
	}
}

// remembers reports whether the events of a semaphore belong in the history.
func (h *History) remembers(key string) bool { return h.isOn() && h.exporter.Matches(key) }

func (h *History) rememberExpiry(at time.Time, expiry semaphore.Expiry) {
	// The event of a deletion stands for the leases that it has ended.
	if expiry.Deleted || !h.remembers(expiry.Key) {
		return
	}
	e := &wire.Event{TimeMS: at.UnixMilli(), Type: wire.EventExpired}
	describeGrant(e, expiry)
	if expiry.Reason != semaphore.LeaseNone {
		e.LeaseReason = expiry.Reason.String()
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.recordOf(expiry.Key)
	r.add(e)
	r.reportedExpirations++
}

func (h *History) rememberChange(at time.Time, change *semaphore.Change) {
	if change.Kind == semaphore.ChangeRestored {
		h.noteRestore(at)
		return
	}
	if !h.remembers(change.Key) {
		return
	}
	e := describeChange(at, change)

	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.recordOf(change.Key)
	if h.infers {
		r.noteOwnChange(at, change)
	}
	r.add(e)
	if change.Kind == semaphore.ChangeDeleted {
		h.stopSampling(r)
	}
}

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

// add appends an event, which must not be modified afterwards. If there are too many of its type, it drops the oldest.
func (r *record) add(e *wire.Event) {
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
		r.omitted[e.Type] += max(1, r.events[oldest].Count)
		r.events = slices.Delete(r.events, oldest, oldest+1)
	}
	r.events = append(r.events, e)
}

// noteRestore records that a backup has replaced all semaphores.
func (h *History) noteRestore(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restoredAt = at
}
