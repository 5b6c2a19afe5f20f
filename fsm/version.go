package fsm

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// OldestVersion and NewestVersion are the range of versions that this package implements.
//
// A version covers everything on which replicas must agree: the format of entries, the rules that Apply
// follows, and the format of snapshots. The leader writes the newest version that all nodes implement into each
// entry. Like etcd's cluster version, the version of the state follows the log and never decreases.
//
// To change a rule or the snapshot format, increment NewestVersion, make the change conditional on
// State.version or Snapshot.version, and record the new checksums in version_test.go. The encoding of an existing
// request never changes. Add a new kind or flag instead, and remove it in Downgrade.
const (
	OldestVersion = 3
	NewestVersion = 5
)

// The versions that introduced a rule.
const (
	versionPositions       = 4 // semaphore.Position, Grant.Position and absent holders
	versionSettledCapacity = 4 // provisional capacities, and a Resize that drops the default IDLE
	versionGroups          = 5 // groups, priorities, rates, pauses, owners and MAXWAITERS
)

// Downgrade returns the closest request that nodes of the given version can decode, or Noop if there is none.
func Downgrade(request semaphore.Request, version int) semaphore.Request {
	if version < versionGroups && needsVersionGroups(request) {
		return Noop{}
	}
	if version >= max(versionPositions, versionSettledCapacity) {
		return request
	}
	switch r := request.(type) {
	case semaphore.Acquire:
		r.DefaultCapacity = false
		return r
	case Resume:
		r.DefaultCapacity = false
		return r
	case CancelWait:
		r.KeepPosition = false
		return r
	case Revoke:
		r.Position = 0
		return r
	case semaphore.Position:
		return Noop{}
	}
	return request
}

func needsVersionGroups(request semaphore.Request) bool {
	switch r := request.(type) {
	case semaphore.Acquire:
		return hasQueueOptions(&r) || r.Owner != ""
	case semaphore.Release:
		return r.Owner != ""
	case semaphore.Cancel:
		return r.Owner != ""
	case semaphore.Create:
		return hasPolicy(r.Settings)
	case semaphore.Resize:
		return hasPolicy(r.Settings)
	case semaphore.SetGroup, semaphore.Groups, semaphore.Pause:
		return true
	}
	return false
}

func hasQueueOptions(a *semaphore.Acquire) bool {
	return a.Group != "" || a.Priority != 0 || a.MaxWaiters != 0
}

func hasPolicy(s semaphore.Settings) bool { return s.GroupLimit.Set || s.MaxWaiters.Set || s.Rate.Set }

func checkVersion(version int) error {
	if version < OldestVersion || version > NewestVersion {
		return fmt.Errorf("unsupported version %d (this release supports %d to %d)", version, OldestVersion, NewestVersion)
	}
	return nil
}
