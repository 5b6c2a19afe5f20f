package cluster

import (
	"strconv"
	"strings"
)

// InfoField is one line of the INFO command.
type InfoField struct{ Name, Value string }

// Report returns the Raft section of INFO.
func (n *Node) Report() []InfoField {
	stats := n.stateMachine.view.Load().stats
	address, leader := n.raft.LeaderWithID()
	if n.network == nil {
		// A node without a peer port has no address. Raft uses its ID instead.
		address = ""
	}
	queued, inFlight := n.batcher.Load()
	return []InfoField{
		{"raft_role", strings.ToLower(n.raft.State().String())},
		{"raft_leader_address", string(address)},
		{"raft_leader_id", string(leader)},
		{"raft_node_id", n.id},
		{"raft_node_label", n.cfg.Label},
		{"raft_cluster_id", n.store.Identity.Get().Cluster},
		{"raft_term", strconv.FormatUint(n.raft.CurrentTerm(), 10)},
		{"raft_commit_index", strconv.FormatUint(n.raft.CommitIndex(), 10)},
		{"raft_applied_index", strconv.FormatUint(n.raft.AppliedIndex(), 10)},
		{"raft_last_index", strconv.FormatUint(n.raft.LastIndex(), 10)},
		{"raft_peers", strconv.Itoa(max(0, len(n.Members())-1))},
		{"raft_entries_in_flight", strconv.Itoa(inFlight)},
		{"raft_requests_queued", strconv.Itoa(queued)},
		{"raft_semaphores", strconv.FormatInt(stats.Semaphores, 10)},
		{"raft_holders", strconv.FormatInt(stats.Holders, 10)},
		{"raft_waiters", strconv.FormatInt(stats.Waiters, 10)},
	}
}

// UsedMemory returns the size of the state in bytes, as it counts toward Limits.MaxMemory.
func (n *Node) UsedMemory() int64 { return n.stateMachine.view.Load().stats.Memory }

// OutOfMemory reports whether the state is so close to Limits.MaxMemory that an acquire may not fit.
func (n *Node) OutOfMemory() bool {
	const largeAcquire = 8 << 10 // with long names, and a new semaphore
	quota := n.cfg.Limits.MaxMemory
	return quota > 0 && n.UsedMemory()+largeAcquire > quota
}
