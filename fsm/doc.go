// Package fsm is the replicated state machine of cluster mode. It holds all semaphores and is a pure function of the
// Raft log. It reads no clock and no configuration: the leader writes the time into each [Entry], and each batch
// carries the limits of the node that sent it.
//
// Package semaphore defines the basic terms, such as holder, grant, waiter and group. This package adds:
//
//   - A process is one run of a node. A node gets a new process ID each time it starts.
//   - A batch is a list of requests from one process. A log entry carries any number of batches.
//   - A ticket is the process ID and the sequence number of a request. It identifies the request in later entries.
//   - A process is lost when the leader declares it so ([Entry.Disconnect]), or its node restarts or is removed.
//   - A suspect is a process that has no stream to the leader, and is not lost yet ([Entry.Suspect], [TermStart]).
//   - The sweep is the step of Apply that processes the deadlines that have passed, and the rest of the backlog.
//   - The backlog is the work that did not fit into the work limit of its entry (backlog.go).
//   - A throttle is the rate, the budget and the pause of a semaphore or of a group (throttle.go, bucket.go).
//   - A plain semaphore has never had a named group, a group setting or a throttle. It is a single queue.
//
// [State.Apply] executes an entry in four steps:
//
//  1. Advance the clock.
//  2. Open sessions, and disconnect the waiters of lost nodes (sessions.go, lostnode.go).
//  3. Sweep, within a work limit (backlog.go, expiry.go).
//  4. Execute each batch that is the next of its [Session], request by request (acquire.go, release.go,
//     lease.go, create.go, inspect.go). A request first processes its semaphore's overdue deadlines.
//
// An Acquire that cannot be granted joins the queue of its group and is answered [Queued]. Whatever frees
// permits also grants them to waiters, in the same entry if its work limit allows (waitqueue.go). scheduler.go decides
// when a grant is possible, ranking.go decides which group is next, and waiter.go orders the waiters of a group.
// An [Event] reports the end of a wait.
//
// A wait can be interrupted in two ways. If its client hangs up, the holder is absent: it leaves the queue, but
// can return to its position for a few seconds (absent.go). If its node is lost, the waiter is disconnected: it
// stays in the queue for a grace period, because its client may still be there (lostnode.go).
//
// A request that creates a semaphore applies the template that it carries (template.go).
//
// The size of the state is limited by a quota. A request that would exceed it is rejected (memory.go).
//
// schema.go lists everything that is replicated. Snapshots are copy-on-write, so [State.Snapshot] takes constant
// time. Their bytes depend only on the log, which lets nodes compare checksums.
//
// A backup is a snapshot without what belongs to a running cluster (backup.go). Restoring one is a series of ordinary
// requests (restorebackup.go). Tokens keep rising through a restore (token.go).
//
// Any change of behavior needs a new version, or nodes diverge during a rolling upgrade. See [NewestVersion].
//
// The scenarios in testdata show the rules by example. Start with testdata/queue.txt.
//
// Unstable: the Go API of this package may change in any release.
package fsm
