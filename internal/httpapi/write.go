package httpapi

import (
	"encoding/json"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// acquire runs SEM.ACQUIRE. If the request may wait, its connection is protected from eviction until the wait ends.
func acquire(r *request) response {
	noPermit := errNoPermit
	if mayWait(r.body) {
		if pinForLongPoll(r) {
			defer connOf(r.Request).slot.Unpin()
		} else {
			// The client cannot have another long poll, but it needs none if a permit is free.
			r.runner.DisableWaiting()
			noPermit = errTooManyPolls
		}
	}

	reply := r.doWithBody("SEM.ACQUIRE",
		field{"holder", "HOLDER", text},
		field{"owner", "OWNER", text},
		field{"permits", "PERMITS", integer},
		field{"lease_ms", "LEASE", integer},
		field{"persist", "PERSIST", boolean},
		field{"wait_ms", "WAIT", integer},
		field{"capacity", "CAPACITY", integer},
		field{"label", "LABEL", text},
		field{"fresh", "FRESH", boolean},
		field{"group", "GROUP", text},
		field{"priority_ms", "PRIORITY", integer},
		field{"max_waiters", "MAXWAITERS", integer},
		field{"cost", "COST", integer},
	)
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	grant, granted := reply.Value.(*semaphore.Grant)
	if !granted {
		return refusalResponse(noPermit, reply)
	}
	return okResponse(wire.NewGrant(grant))
}

// mayWait reports whether the body of an acquire has a positive wait_ms. It may be wrong about an invalid body, which
// doWithBody rejects.
func mayWait(body []byte) bool {
	var members struct {
		Wait int64 `json:"wait_ms"`
	}
	err := json.Unmarshal(body, &members)
	return err == nil && members.Wait > 0
}

func renew(r *request) response {
	reply := r.doWithBody("SEM.RENEW",
		field{"holder", positional, text},
		field{"token", "TOKEN", integer},
		field{"lease_ms", "LEASE", integer},
		field{"persist", "PERSIST", boolean},
	)
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	lease := reply.Value.(semaphore.Number)
	reason := wire.LeaseReason(reply.LeaseReason)
	if lease == 0 {
		return failureResponse(errNotHeld, wire.Error{LeaseReason: reason})
	}
	return okResponse(wire.Renewal{LeaseMS: int64(lease), LeaseReason: reason})
}

func release(r *request) response {
	reply := r.doWithBody("SEM.RELEASE",
		field{"holder", positional, text},
		field{"token", "TOKEN", integer},
		field{"owner", "OWNER", text},
		field{"cost", "COST", integer},
		field{"force", "FORCE", boolean},
	)
	return replyResponse(reply, func(n semaphore.Number) wire.Release { return wire.Release{Released: new(n == 1)} })
}

func cancelWait(r *request) response {
	reply := r.doWithBody("SEM.CANCEL",
		field{"holder", positional, text},
		field{"owner", "OWNER", text},
	)
	return replyResponse(reply, func(n semaphore.Number) wire.Cancellation { return wire.Cancellation{Canceled: n == 1} })
}

// settingFields returns the fields that create and resize share. They differ in the kind of the capacity.
func settingFields(capacity kind) []field {
	fields := []field{
		{"capacity", positional, capacity},
		{"lease_ms", "LEASE", integer},
		{"max_lease_ms", "MAXLEASE", integer},
		{"max_hold_ms", "MAXHOLD", integer},
		{"quarantine_ms", "QUARANTINE", integer},
		{"idle_ms", "IDLE", integer},
		{"group_limit", "GROUPLIMIT", integer},
		{"max_waiters", "MAXWAITERS", integer},
		{"group_rate", "GROUPRATE", integer},
		{"group_rate_period_ms", "GROUPRATE", secondInteger},
		{"group_rate_burst", "BURST", suboption},
		{"group_budget", "GROUPBUDGET", integer},
		{"group_budget_period_ms", "GROUPBUDGET", secondInteger},
		{"group_budget_burst", "BURST", suboption},
	}
	return append(fields, bucketFields()...)
}

// bucketFields returns the fields for the rate and the budget of a semaphore or a group.
func bucketFields() []field {
	return []field{
		{"rate", "RATE", integer},
		{"rate_period_ms", "RATE", secondInteger},
		{"rate_burst", "BURST", suboption},
		{"budget", "BUDGET", integer},
		{"budget_period_ms", "BUDGET", secondInteger},
		{"budget_burst", "BURST", suboption},
	}
}

func create(r *request) response {
	fields := append(settingFields(integer),
		field{"min_token", "MINTOKEN", integer},
		field{"if_absent", "IFABSENT", boolean},
	)
	reply := r.doWithBody("SEM.CREATE", fields...)
	return emptyResponse(reply)
}

func resize(r *request) response {
	fields := append(settingFields(optionalInteger), field{"reset", "RESET", boolean}, field{"if_revision", "IFREVISION", integer})
	reply := r.doWithBody("SEM.RESIZE", fields...)
	return replyResponse(reply, func(u semaphore.Usage) wire.Usage { return wire.Usage(u) })
}

func pause(r *request) response {
	reply := r.doWithBody("SEM.PAUSE",
		field{"duration_ms", positional, integer},
		field{"group", "GROUP", text},
		field{"if_revision", "IFREVISION", integer},
	)
	return replyResponse(reply, func(ms semaphore.Number) wire.Pause { return wire.Pause{PausedMS: int64(ms)} })
}

func setGroup(r *request) response {
	fields := []field{
		{"group", positional, text},
		{"reset", "RESET", boolean},
		{"limit", "LIMIT", integer},
		{"weight", "WEIGHT", integer},
		{"if_revision", "IFREVISION", integer},
	}
	reply := r.doWithBody("SEM.GROUP", append(fields, bucketFields()...)...)
	return emptyResponse(reply)
}

func deleteSemaphore(r *request) response {
	force, err := r.flag("force")
	if err != nil {
		return errorResponse(err)
	}
	var args []string
	if force {
		args = []string{"FORCE"}
	}

	reply := r.do("SEM.DELETE", args...)
	return replyResponse(reply, func(n semaphore.Number) wire.Deletion { return wire.Deletion{Deleted: n == 1} })
}
