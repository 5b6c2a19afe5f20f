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

// Replied adds a forced release through this server, if the history must infer changes. The samples would not reveal
// it. Replied ignores all other replies, and does not block.
func (h *History) Replied(client semaphore.Client, request semaphore.Request, reply semaphore.Reply) {
	if !h.infers {
		return
	}
	r, isRelease := request.(semaphore.Release)
	if !isRelease || !r.Force || reply.Value != semaphore.Number(1) {
		return
	}
	h.rememberChange(time.Now(), &semaphore.Change{
		Kind:  semaphore.ChangeReleased,
		Key:   r.Key,
		User:  client.User,
		Grant: semaphore.Expiry{Holder: r.Holder, Token: reply.Released.Token, Label: reply.Released.Label},
	})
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
	h.addEvent(expiry.Key, e)
}

func (h *History) rememberChange(at time.Time, change *semaphore.Change) {
	if change.Kind == semaphore.ChangeRestored {
		h.noteRestore(at)
		return
	}
	if !h.remembers(change.Key) {
		return
	}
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
	}
	h.addEvent(change.Key, e)
}

func describeGrant(e *wire.Event, grant semaphore.Expiry) {
	e.EndedGrant = wire.EndedGrant{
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

// addEvent records an event, which must not be modified afterwards.
func (h *History) addEvent(key string, e *wire.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()

	r := h.recordOf(key)
	r.add(e)
	switch e.Type {
	case wire.EventExpired:
		r.reportedExpirations++
	case wire.EventDeleted:
		h.stopSampling(r)
	}
}

// add appends an event. If there are too many of its type, it drops the oldest of them.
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

// inferEvents adds the events that explain the difference between the previous sample and a new one.
func (r *record) inferEvents(info *semaphore.Info, readAt time.Time) {
	timeMS := readAt.UnixMilli()

	expirations := max(0, info.Counters.Expirations-r.info.Counters.Expirations)
	reported := min(expirations, r.reportedExpirations)
	r.reportedExpirations -= reported
	if expirations > reported {
		r.add(&wire.Event{TimeMS: timeMS, Type: wire.EventExpired, Count: expirations - reported})
	}

	before := semaphore.Setup{Capacity: semaphore.SomeInt(r.info.Capacity), Settings: r.info.Settings}
	after := semaphore.Setup{Capacity: semaphore.SomeInt(info.Capacity), Settings: info.Settings}
	if before != after {
		r.add(&wire.Event{TimeMS: timeMS, Type: wire.EventResized, Changes: wire.NewSettingChanges(before, after)})
	}

	// A pause that runs out is no event. The factor allows for a read that took long.
	resumed := info.Paused == 0 && r.info.Paused > 2*readAt.Sub(r.readAt)
	if resumed || info.Paused > r.info.Paused {
		r.add(&wire.Event{TimeMS: timeMS, Type: wire.EventPaused, PausedMS: new(wire.DelayMillis(info.Paused))})
	}
}
