// Package storage manages a node's data directory and provides the three stores that hashicorp/raft
// needs. [Open] checks the directory and returns a [Store].
//
//	node.json    identity: format version, node ID, cluster ID
//	raft.db      stable store (raft-boltdb): term, vote, lower bound of the log; locks the directory
//	wal/         write-ahead log (raft-wal): segments, their list, and one spare segment
//	snapshots/   the last two snapshots
//
// The lower bound is an index that the log is known to have reached. It shows at the next start whether the log has
// lost its end (lowerbound.go).
//
// The log uses raft-wal, which fsyncs once per write, where raft-boltdb fsyncs twice. Raft reaches it through these
// layers, from top to bottom:
//
//	logStore       rejects writes on a full or lost disk, keeps the lower bound valid, limits the apply queue
//	boundaryLog    supplies the term of the snapshot's last entry, which the log may lack
//	logCache       serves recent entries from memory
//	parallelLog    lets a leader replicate entries while it fsyncs them
//	trackedLog     reports failed and stalled writes
//	wal            raft-wal on preallocated segment files
//
// Raft assumes that a node never forgets what it has fsynced. Open therefore repairs what a crash or a
// power cut can leave behind, and refuses everything else. integrity.go explains the difference.
// While the node runs, filecheck.go notices files that are deleted, moved or replaced.
package storage
