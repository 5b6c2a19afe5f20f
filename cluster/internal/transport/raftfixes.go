package transport

import "github.com/hashicorp/raft"

// WithSafeCommit returns a copy of the request with a commit index that is safe for the follower. For
// limitCommit, see RaftConfig.
//
// A follower may commit only up to the last entry of the request (Raft paper, figure 2, AppendEntries step 5).
// hashicorp/raft 1.7.3 commits up to the end of the follower's log instead, which can include entries of a
// deposed leader that are about to be overwritten. The follower would apply them and diverge.
func WithSafeCommit(args *raft.AppendEntriesRequest, limitCommit func(index uint64) uint64) *raft.AppendEntriesRequest {
	lastInRequest := args.PrevLogEntry + uint64(len(args.Entries))
	safe := *args
	safe.LeaderCommitIndex = min(limitCommit(args.LeaderCommitIndex), lastInRequest)
	return &safe
}

// HasSnapshotEntry reports whether the follower already has the last entry of a snapshot, by sending it an
// empty AppendEntries request. If so, the leader must not send the snapshot.
//
// A follower must keep the entries after a snapshot that matches its log (Raft paper, figure 13, step 6). With
// a raft.MonotonicLogStore, hashicorp/raft 1.7.3 deletes them, and then rejects the leader's entries endlessly.
func HasSnapshotEntry(t raft.Transport, id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest) (bool, error) {
	var resp raft.AppendEntriesResponse
	err := t.AppendEntries(id, at, &raft.AppendEntriesRequest{
		RPCHeader:    args.RPCHeader,
		Term:         args.Term,
		PrevLogEntry: args.LastLogIndex,
		PrevLogTerm:  args.LastLogTerm,
	}, &resp)
	return resp.Success, err
}
