// Package membership forms a Raft cluster and manages its members.
//
// hashicorp/raft can add or remove one server at a time (Raft thesis, chapter 4). This package decides
// when to do so, much like Consul's bootstrap-expect and autopilot. [Manager] is a facade over four
// parts, each of which uses only the ones listed before it:
//
//   - memberList (memberlist.go) caches what each member reports about itself. The leader polls the
//     members, and followers copy the leader's list, or poll too if they get none.
//   - changer (change.go, join.go, promote.go, remove.go, transfer.go) runs on the leader. It changes
//     the Raft configuration and transfers leadership.
//   - bootstrapper (bootstrap.go, form.go, reservation.go) runs on an empty node until the node has
//     formed or joined a cluster.
//   - reconciler (reconcile.go) runs from then on. It promotes nodes that have caught up, updates
//     addresses, and stops a node that was removed.
//
// All four parts use localNode (local.go), which is this node's own state, and call other nodes through client
// (rpc.go, discovery.go).
//
// A node is empty until it has stored a Raft term or a log entry. To probe a node is to ask it for its nodeInfo, and
// to poll is to probe all members. The founder is the node that writes a new cluster's first configuration. A
// reservation is an empty node's promise to join one cluster and no other.
//
// Addresses never identify a node. Every data directory has a random node ID, every cluster has a
// random cluster ID, and both are checked on each Raft connection (conn.go). A node that loses its disk
// therefore returns as a new node and cannot vote in place of the old one. Two clusters never exchange
// log entries, whatever addresses they are given.
package membership
