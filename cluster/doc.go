// Package cluster is the engine of cluster mode: semaphores in a Raft state machine, durable and
// linearizable. One node is a cluster of one.
//
// A request's way through the package:
//
//	Do          encodes its requests and queues them as one run          (node.go, run.go, queue.go)
//	proposer    closes a batch of runs, stamps it, hands it to Raft      (proposer.go)
//	Raft        replicates and flushes it                                (hashicorp/raft, storage/)
//	machine     applies it, and answers the runs of this node            (machine.go)
//	waits       keeps the requests that stand in line until they end     (waits.go)
//
// Group commit. Whatever arrives while entries are in flight goes into the next entry, so the price of
// a flush is shared by all connections. At most two entries are in flight. The next one waits a moment for
// clients whom the last one answered, if they are wont to come back (company.go).
//
// Flushes. A leader flushes an entry while the others get it and do the same (storage/parallellog.go); nobody learns of
// it before it is on the disks of a majority, this node's among them.
//
// Answers come from the log. Raft's future can say that an entry was certainly not applied (then its
// runs are proposed again), but never that it was: a future may stay unanswered, or say that
// leadership was lost, which means unknown. The machine applies every entry, finds its own runs by
// their ticket numbers, and answers them; and the Open of a later term proves that what was proposed
// before and has not been applied never will be. Only what is unresolved when the caller's time is up
// is reported as uncertain, and then looked after: a grant that nobody repeats within the grace is
// given back. Where a snapshot takes the place of entries, the log does not tell: then what a request got
// is given up by its ticket (lapse.go).
//
// Time. Leases end by the cluster's own clock, which only entries move. Each leadership begins with an
// Open entry; its clock starts from the state machine's clock before that Open, carried forward by the
// time that the leader itself has seen pass since it applied the last entry (clock.go). Wall clocks
// take no part in it: they only make tokens large. While anything has a deadline, the leader writes an
// entry when the next one is due, and at least one every second.
//
// Waiters are in the state machine, so a change of leader does not touch them. When a node's process
// is gone, the leader writes that its waiters are lost: they keep their places for a grace, in which
// their clients can come back for them with the same holder.
//
// Package membership forms the cluster and changes its members; members.go connects it to the node.
//
// To add a command, edit fsm (the format and the meaning of the request); this package carries
// requests without looking into them, except for Acquire.
package cluster
