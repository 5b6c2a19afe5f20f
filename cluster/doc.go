// Package cluster implements cluster mode: a [Node] serves semaphore.Backend from a state machine that
// hashicorp/raft replicates. A standalone node is a cluster of one.
//
// A request passes through these files:
//
//	node.go          Do hands a client's requests to the batcher, as one call, and blocks
//	batcher/         calls wait in a queue, and leave in numbered batches
//	forward/         a follower sends its batches to the leader
//	proposer.go      the leader puts one batch per node into a log entry
//	statemachine.go  every node applies the committed entry to its fsm.State
//	replies.go       the node that got the request completes the call
//	waiters.go       a queued SEM.ACQUIRE waits for the entry that grants it
//	barrier.go       a node that was cut off or frozen confirms the grant first
//
// Reads take the same path, which makes them linearizable. Only the history's samples bypass it (local.go).
//
// If a call is not applied within Config.Hold, the node abandons it. The client gets CLUSTERDOWN if the call is
// certain never to be applied, and UNCERTAIN otherwise. If an uncertain call gets a grant after all, the node revokes
// the grant, unless the client retries within Config.WaiterGrace. One kind of call can outlast Hold: a single Acquire
// that may already be in a wait queue is abandoned only after its WAIT.
//
// backup.go takes backups from the local state, and passes the chunks of a restore to the log.
//
// watchdog.go replaces a leader that commits nothing. raftfixes.go has this package's workarounds for hashicorp/raft.
//
// open.go connects the node with its other parts: package storage owns the data directory, package membership
// forms and changes the cluster, and package transport connects the nodes. docs/concepts/design.md gives an overview.
//
// Unstable: the Go API of this package may change in any release.
package cluster
