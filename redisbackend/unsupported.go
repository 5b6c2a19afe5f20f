package redisbackend

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

var errOnlyNamedGroups = semaphore.Errorf("NOPERM", "this user may use only certain groups, but holders have no group in Redis mode")

// checkSupported rejects the requests and options that Redis mode does not implement, such as groups. It lists the fields
// that are implemented, so that a new one is rejected too.
func checkSupported(request semaphore.Request) error {
	if !glob.AllowsGroup(semaphore.TraitsOf(request).OnlyGroups, "") {
		return errOnlyNamedGroups
	}

	switch r := request.(type) {
	case semaphore.Acquire:
		return cmp.Or(checkTemplate(r.Template), checkFields(r, semaphore.Acquire{
			Key: r.Key, Holder: r.Holder, GeneratedHolder: r.GeneratedHolder, Owner: r.Owner, Label: r.Label, NewToken: r.NewToken,
			Permits: r.Permits, Lease: r.Lease, Cost: r.Cost,
			Wait: r.Wait, Async: r.Async, Priority: r.Priority, MaxWaiters: r.MaxWaiters,
			Create: r.Create, Capacity: r.Capacity, Template: r.Template,
		}))
	case semaphore.Release:
		return checkFields(r, semaphore.Release{
			Key: r.Key, Holder: r.Holder, Token: r.Token, Owner: r.Owner, Force: r.Force, User: r.User, Cost: r.Cost, OnlyGroups: r.OnlyGroups,
		})
	case semaphore.Renew:
		return checkFields(r, semaphore.Renew{Key: r.Key, Holder: r.Holder, Lease: r.Lease, Token: r.Token, OnlyGroups: r.OnlyGroups})
	case semaphore.Cancel:
		return checkFields(r, semaphore.Cancel{Key: r.Key, Holder: r.Holder, Owner: r.Owner, OnlyGroups: r.OnlyGroups})
	case semaphore.Position:
		return checkFields(r, semaphore.Position{Key: r.Key, Holder: r.Holder, OnlyGroups: r.OnlyGroups})
	case semaphore.Check:
		return checkFields(r, semaphore.Check{Key: r.Key, Holder: r.Holder, Token: r.Token, OnlyGroups: r.OnlyGroups})
	case semaphore.Create:
		return cmp.Or(checkSettings(r.Settings), checkFields(r, semaphore.Create{
			Key: r.Key, Capacity: r.Capacity, Settings: r.Settings, MinToken: r.MinToken, IfAbsent: r.IfAbsent, User: r.User,
		}))
	case semaphore.Resize:
		return cmp.Or(checkSettings(r.Settings), checkTemplate(r.Template), checkFields(r, semaphore.Resize{
			Key: r.Key, Capacity: r.Capacity, Settings: r.Settings, Reset: r.Reset, Template: r.Template, IfRevision: r.IfRevision, User: r.User,
		}))
	case semaphore.Pause:
		return cmp.Or(checkTemplate(r.Template), checkFields(r, semaphore.Pause{
			Key: r.Key, Duration: r.Duration, Template: r.Template, IfRevision: r.IfRevision, User: r.User,
		}))
	case semaphore.Delete:
		return checkFields(r, semaphore.Delete{Key: r.Key, Force: r.Force, User: r.User})
	case semaphore.Reconcile:
		return checkFields(r, semaphore.Reconcile{Key: r.Key, Adopt: r.Adopt, Capacity: r.Capacity})
	case semaphore.Inspect:
		return checkFields(r, semaphore.Inspect{Key: r.Key})
	case semaphore.Holders:
		return checkFields(r, semaphore.Holders{Key: r.Key, Cursor: r.Cursor, Count: r.Count, WithSlots: r.WithSlots, Holder: r.Holder})
	case semaphore.Waiters:
		return checkFields(r, semaphore.Waiters{Key: r.Key, Cursor: r.Cursor, Count: r.Count})
	case semaphore.Scan:
		return checkFields(r, semaphore.Scan{Cursor: r.Cursor, Count: r.Count})
	case script.Maintain, script.Replenish:
		return nil
	case semaphore.SetGroup:
		return errNeedsClusterMode("SEM.GROUP")
	default:
		return errNeedsClusterMode("SEM." + strings.ToUpper(reflect.TypeOf(request).Name()))
	}
}

// checkSettings lets the settings pass that are implemented or switched off.
func checkSettings(s semaphore.Settings) error {
	s = semaphore.Settings{}.With(s)
	return checkFields(s, semaphore.Settings{
		Lease: s.Lease, MaxLease: s.MaxLease, MaxHold: s.MaxHold, Quarantine: s.Quarantine, Idle: s.Idle,
		MaxWaiters: s.MaxWaiters, Rate: s.Rate, Budget: s.Budget,
	})
}

func checkTemplate(t *semaphore.Template) error {
	if t == nil {
		return nil
	}
	return checkSettings(t.Settings)
}

// checkFields names the option of the first field in which a struct differs from its implemented part.
func checkFields[T comparable](all, implemented T) error {
	if all == implemented {
		return nil
	}
	for field, value := range reflect.ValueOf(all).Fields() {
		if !value.Equal(reflect.ValueOf(implemented).FieldByIndex(field.Index)) {
			return errNeedsClusterMode(strings.ToUpper(strings.TrimPrefix(field.Name, "Has")))
		}
	}
	return nil
}

func errNeedsClusterMode(feature string) error {
	return semaphore.Errorf(semaphore.CodeInvalid, "%s is only available in cluster mode; use a server without --redis, for which one node is enough", feature)
}

// CheckRequest returns an error for a request that Redis mode rejects whatever the state of its semaphore.
func CheckRequest(request semaphore.Request) error {
	var capacity int64
	switch r := request.(type) {
	case semaphore.Create:
		capacity = r.Capacity
	case semaphore.Resize:
		capacity = r.Capacity.Value
	}
	if capacity > script.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "the capacity must be 0 to %d in Redis mode, not %d", script.MaxCapacity, capacity)
	}
	return checkSupported(request)
}

// CheckTemplate returns an error if Redis mode cannot create semaphores from a template.
func CheckTemplate(t *semaphore.Template) error {
	if checkSettings(t.Settings) != nil {
		return errors.New("group-limit, group-rate and group-budget are only available in cluster mode; use a server without --redis, for which one node is enough")
	}
	if t.Capacity.Value > script.MaxCapacity {
		return fmt.Errorf("the capacity can be at most %d in Redis mode, not %d", script.MaxCapacity, t.Capacity.Value)
	}
	return nil
}
