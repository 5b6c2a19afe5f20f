package redisbackend

import (
	"errors"
	"fmt"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

var errOnlyNamedGroups = semaphore.Errorf("NOPERM", "this user may use only certain groups, but holders have no group in Redis mode")

// checkSupported rejects requests that use groups, which only cluster mode implements. Options that are switched off pass.
func checkSupported(request semaphore.Request) error {
	if !glob.AllowsGroup(semaphore.TraitsOf(request).OnlyGroups, "") {
		return errOnlyNamedGroups
	}

	switch r := request.(type) {
	case semaphore.Acquire:
		if r.Group != "" {
			return errNeedsClusterMode("GROUP")
		}
		if r.Template != nil {
			return checkSettings(r.Template.Settings)
		}
	case semaphore.Create:
		return checkSettings(r.Settings)
	case semaphore.Resize:
		return checkSettings(r.Settings)
	case semaphore.SetGroup:
		return errNeedsClusterMode("SEM.GROUP")
	case semaphore.Groups:
		return errNeedsClusterMode("SEM.GROUPS")
	case semaphore.Pause:
		if r.HasGroup {
			return errNeedsClusterMode("GROUP")
		}
	}
	return nil
}

func checkSettings(s semaphore.Settings) error {
	switch {
	case s.GroupLimit.Value != 0:
		return errNeedsClusterMode("GROUPLIMIT")
	case s.GroupRate.Amount != 0:
		return errNeedsClusterMode("GROUPRATE")
	case s.GroupBudget.Amount != 0:
		return errNeedsClusterMode("GROUPBUDGET")
	default:
		return nil
	}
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
