package script

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// change reads the argument of Reply.add_change in reply.lua.
func (d *decoder) change() semaphore.Change {
	var c semaphore.Change
	d.readMap(fields{
		{"kind", func() { c.Kind = d.changeKind() }},
		{"before", func() { c.Before = d.setup() }},
		{"after", func() { c.After = d.setup() }},
		{"paused_ms", &c.Paused},
		{"grant", func() { c.Grant = d.expiry() }},
	})
	return c
}

func (d *decoder) changeKind() semaphore.ChangeKind {
	switch name := d.name(); string(name) {
	case "created":
		return semaphore.ChangeCreated
	case "resized":
		return semaphore.ChangeResized
	case "paused":
		return semaphore.ChangePaused
	case "deleted":
		return semaphore.ChangeDeleted
	case "released":
		return semaphore.ChangeReleased
	case "capacity":
		return semaphore.ChangeCapacity
	case "capacity_awaited":
		return semaphore.ChangeCapacityAwaited
	default:
		d.fail(fmt.Errorf("unknown kind of change %q", name))
		return 0
	}
}

func (d *decoder) setup() semaphore.Setup {
	var s semaphore.Setup
	readCapacity := func() { s.Capacity = semaphore.SomeInt(d.int()) } // 0 is a capacity too
	d.readMap(append(settingFields(&s.Settings), fields{{"capacity", readCapacity}}...))
	return s
}

// addChange adds a change to r, unless the settings have stayed the same. pending are the operations that have no result
// yet. If an operator has made the change, the first of them is that request.
func (r *Reply) addChange(change semaphore.Change, pending []*Op) {
	if change.Kind == semaphore.ChangeResized && change.Before == change.After {
		return
	}
	byClient := change.Kind == semaphore.ChangeCapacity || change.Kind == semaphore.ChangeCapacityAwaited
	if !byClient && len(pending) > 0 {
		change.User = userOf(pending[0].Request)
	}
	r.Changes = append(r.Changes, change)
}

// userOf returns the sender of an operator's request. It is empty if the request was skipped in a repeated call.
func userOf(request any) string {
	switch r := request.(type) {
	case semaphore.Create:
		return r.User
	case semaphore.Resize:
		return r.User
	case semaphore.Pause:
		return r.User
	case semaphore.Delete:
		return r.User
	case semaphore.Release:
		return r.User
	default:
		return ""
	}
}
