package fsm

import "fmt"

// OldestVersion and NewestVersion are the range of versions that this package implements.
//
// A version covers everything on which replicas must agree: the format of entries, the rules that Apply
// follows, and the format of snapshots. The leader writes the newest version that all nodes implement into each
// entry. Like etcd's cluster version, the version of the state follows the log and never decreases.
//
// To change a rule or the snapshot format, increment NewestVersion, make the change conditional on
// State.version or Snapshot.version, and record the new checksums in version_test.go. The encoding of an existing
// kind of request never changes. Add a new kind instead, and send it only once State.Version includes it.
const (
	OldestVersion = 3
	NewestVersion = 3
)

func checkVersion(version int) error {
	if version < OldestVersion || version > NewestVersion {
		return fmt.Errorf("unsupported version %d (this release supports %d to %d)", version, OldestVersion, NewestVersion)
	}
	return nil
}
