// Package cluster tests what an operator does to a Raft cluster: adding and removing nodes, transferring the
// leadership, losing the quorum and restoring a backup. For faults under load, see tests/faults.
package cluster
