package fsm

import "fmt"

// OldestVersion and NewestVersion are the range of versions that this package implements.
//
// A version covers everything on which replicas must agree: the format of entries, the rules that Apply
// follows, and the format of snapshots. The leader writes the newest version that all nodes implement into each
// entry. Like etcd's cluster version, the version of the state follows the log and never decreases.
//
// A released version is frozen, so a change to any of the three needs the next one:
//
//  1. Raise NewestVersion, and record its checksums in version_test.go. Those of earlier versions must not change.
//  2. Make a changed rule conditional on State.version, so that all nodes switch at the same entry.
//  3. Keep a new request or option out of the log until State.Version has risen, because the other nodes cannot
//     execute it. A node that has just started may see an outdated State.Version, so it must catch up with the
//     leader before it decides. cluster/version.go does both.
const (
	OldestVersion = 1
	NewestVersion = 4
)

// The first version of each rule that version 1 does not have.
const (
	// versionKeepsLeases: a lower MAXHOLD no longer cuts a lease that the holder was promised.
	versionKeepsLeases = 2
	// VersionOnlyGroups: a request may have the field OnlyGroups; see semaphore.GroupPatterns.
	VersionOnlyGroups = 2
	// VersionChained: a SetGroup may have the field Chained.
	VersionChained = 3
	// VersionReset: a Resize may have the field Reset. A Resize, a SetGroup and a Pause may have a Template.
	VersionReset = 4
)

func checkVersion(version int) error {
	if version < OldestVersion || version > NewestVersion {
		return fmt.Errorf("unsupported version %d (this release supports %d to %d)", version, OldestVersion, NewestVersion)
	}
	return nil
}
