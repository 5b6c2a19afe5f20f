package httpapi

import (
	"maps"
	"net/url"
	"strconv"

	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

// object is a JSON object. Its schema is in openapi.yaml.
type object map[string]any

// A renderer turns a reply without an error into the result of an operation.
type renderer func(reply semaphore.Reply) (any, error)

func noContent(semaphore.Reply) (any, error) { return nil, nil }

func renderPaused(reply semaphore.Reply) (any, error) { return object{"paused_ms": reply.Value}, nil }

func renderInfo(reply semaphore.Reply) (any, error) {
	return semaphoreObject(reply.Value.(*semaphore.Info)), nil
}

func renderBool(name string) renderer {
	return func(reply semaphore.Reply) (any, error) { return object{name: reply.Value == semaphore.Number(1)}, nil }
}

func renderGranted(reply semaphore.Reply) (any, error) {
	g, ok := reply.Value.(*semaphore.Grant)
	if !ok {
		return retryResponse(errNoPermit, reply.RetryAfter), nil
	}
	return object{
		"holder": g.Holder, "token": g.Token, "lease_ms": server.LeaseMillis(g.Lease), "replayed": g.Replayed, "slot": g.Slot(),
		"slots": objects(g.Slots, func(r semaphore.Range) object { return object{"first": r.First, "last": r.Last} }),
	}, nil
}

func renderRenewed(reply semaphore.Reply) (any, error) {
	if reply.Value == semaphore.Number(0) {
		return nil, errNotHeld
	}
	return object{"lease_ms": reply.Value}, nil
}

func renderResized(reply semaphore.Reply) (any, error) {
	u := reply.Value.(semaphore.Usage)
	return object{"capacity": u.Capacity, "in_use": u.InUse, "available": u.Available}, nil
}

func summaryObject(i *semaphore.Info) object {
	return object{
		"key": i.Name, "path": "/v1/semaphores/" + url.PathEscape(i.Name),
		"capacity": i.Capacity, "in_use": i.InUse, "available": i.Available, "holders": i.Holders, "waiters": i.Waiters,
		"oldest_wait_ms": i.OldestWait.Milliseconds(), "paused_ms": server.DelayMillis(i.Paused),
		"next_start_ms": server.DelayMillis(i.NextStart),
	}
}

func semaphoreObject(i *semaphore.Info) object {
	o, c := summaryObject(i), i.Counters
	maps.Copy(o, object{
		"excess": i.Excess, "quarantined": i.Quarantined, "groups": i.Groups,
		"last_token": i.LastToken, "settings": settingsObject(i.Settings),
		"counters": object{
			"grants_immediate": c.GrantsImmediate, "grants_waited": c.GrantsWaited, "refused": c.Refused,
			"wait_timeouts": c.WaitTimeouts, "releases": c.Releases, "renewals": c.Renewals, "expirations": c.Expirations,
		},
	})
	return o
}

// settingsObject omits the settings that are off.
func settingsObject(s semaphore.Settings) object {
	o := object{
		"lease_ms": s.Lease.Value.Milliseconds(), "max_lease_ms": s.MaxLease.Value.Milliseconds(),
		"max_hold_ms": s.MaxHold.Value.Milliseconds(), "quarantine_ms": s.Quarantine.Value.Milliseconds(),
		"idle_ms": s.Idle.Value.Milliseconds(), "group_limit": s.GroupLimit.Value, "max_waiters": s.MaxWaiters.Value,
	}
	maps.DeleteFunc(o, func(_ string, value any) bool { return value.(int64) <= 0 })
	if s.Rate.Permits > 0 && s.Rate.Period > 0 {
		o["rate"] = object{"permits": s.Rate.Permits, "period_ms": s.Rate.Period.Milliseconds()}
	}
	return o
}

func holderObject(r semaphore.HolderRow) object {
	return object{
		"holder": r.Holder, "token": r.Token, "slot": r.Slot, "permits": r.Permits,
		"lease_ms": server.LeaseMillis(r.Remaining), "held_ms": r.Held.Milliseconds(), "label": r.Client, "group": r.Group,
	}
}

func waiterObject(r semaphore.WaiterRow) object {
	return object{
		"holder": r.Holder, "permits": r.Permits, "waited_ms": r.Waited.Milliseconds(),
		"remaining_ms": r.Remaining.Milliseconds(), "label": r.Client, "group": r.Group,
	}
}

func groupObject(r semaphore.GroupRow) object {
	return object{"group": r.Group, "in_use": r.InUse, "waiters": r.Waiters, "limit": r.Limit, "weight": r.Weight}
}

func nodeObject(m server.Member) object {
	return object{
		"id": m.ID, "label": m.Label, "address": m.Address, "role": m.Role, "voter": m.Voter, "self": m.Self,
		"client_address": m.ClientAddress, "applied_index": m.Applied,
	}
}

// rowsOf renders a page of holders, waiters or groups.
func rowsOf(reply any) (rows []object, next uint64) {
	switch p := reply.(type) {
	case *semaphore.HolderPage:
		return objects(p.Rows, holderObject), p.Next
	case *semaphore.WaiterPage:
		return objects(p.Rows, waiterObject), p.Next
	case *semaphore.GroupPage:
		return objects(p.Rows, groupObject), p.Next
	}
	return nil, 0
}

// page returns a listing. The cursor is a string, because it can exceed JavaScript's integer range.
func page(name string, rows []object, next uint64) object {
	o := object{name: rows}
	if next != 0 {
		o["next_cursor"] = strconv.FormatUint(next, 10)
	}
	return o
}

// objects never returns nil, which JSON would show as null.
func objects[T any](rows []T, render func(T) object) []object {
	all := make([]object, len(rows))
	for i, row := range rows {
		all[i] = render(row)
	}
	return all
}
