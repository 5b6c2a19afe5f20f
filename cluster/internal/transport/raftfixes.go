package transport

// Workarounds for hashicorp/raft. cluster/WORKAROUNDS.md lists all of them, with their tests.

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// returnPollInterval is how often awaitReturn checks whether it can stop waiting.
	returnPollInterval = 20 * time.Millisecond
	// catchUpBytes is the size to which AddCommitted fills a request. A link of 1 Mbit/s carries that within RaftTimeout.
	catchUpBytes = 128 << 10
	// entryOverhead is about what an entry takes on the wire besides its data.
	entryOverhead = 64
)

// WithSafeCommit returns a copy of the request with a commit index that is safe for the follower. For
// limitCommit, see RaftConfig.
//
// A follower may commit only up to the last entry of the request (Raft paper, figure 2, AppendEntries step 5).
// hashicorp/raft 1.7.3 commits up to the end of the follower's log instead, which can include entries of a
// deposed leader that are about to be overwritten. TestPlainRaftAppliesUnmatchedEntries shows that it applies them.
func WithSafeCommit(args *raft.AppendEntriesRequest, limitCommit func(index uint64) uint64) *raft.AppendEntriesRequest {
	lastInRequest := args.PrevLogEntry + uint64(len(args.Entries))
	safe := *args
	safe.LeaderCommitIndex = min(limitCommit(args.LeaderCommitIndex), lastInRequest)
	return &safe
}

// AddCommitted adds further entries to a request for a follower that is behind, up to catchUpBytes. Call it with Raft's
// own args and resp, before the request is sent. For limitCommit, see RaftConfig.
//
// hashicorp/raft 1.7.3 sends such a follower MaxAppendEntries per round trip, whatever their size. After the call, Raft
// takes the follower's progress from args.Entries, and so continues after the added entries.
func AddCommitted(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, limitCommit func(index uint64) uint64, log raft.LogStore) {
	// Raft reuses resp for a series of requests, and starts a new series after an error. The first request of a series
	// stays small, so a follower advances even if its link is too slow for catchUpBytes.
	previousAccepted := resp.Success
	if !previousAccepted || len(args.Entries) == 0 {
		return
	}

	size := 0
	for _, entry := range args.Entries {
		size += entryOverhead + len(entry.Data)
	}

	// Add only committed entries. If this node is deposed meanwhile, the new leader may overwrite the others.
	committed := limitCommit(args.LeaderCommitIndex)
	lastInRequest := args.PrevLogEntry + uint64(len(args.Entries))
	for index := lastInRequest + 1; index <= committed && size < catchUpBytes; index++ {
		entry := new(raft.Log)
		if err := log.GetLog(index, entry); err != nil {
			return // Raft gets the same error when it reads this entry for its next request
		}
		if len(entry.Data) == 0 {
			return // possibly a placeholder of package storage, which must never be replicated
		}

		size += entryOverhead + len(entry.Data)
		if size > catchUpBytes {
			return
		}
		args.Entries = append(args.Entries, entry)
	}
}

// HasSnapshotEntry reports whether the follower already has the last entry of a snapshot, by sending it an
// empty AppendEntries request. If so, the leader must not send the snapshot. It also returns the last index of the
// follower's log.
//
// A follower must keep the entries after a snapshot that matches its log (Raft paper, figure 13, step 6). With
// a raft.MonotonicLogStore, hashicorp/raft 1.7.3 deletes them, and then rejects the leader's entries endlessly.
func HasSnapshotEntry(t raft.Transport, id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest) (has bool, last uint64, err error) {
	var resp raft.AppendEntriesResponse
	err = t.AppendEntries(id, at, &raft.AppendEntriesRequest{
		RPCHeader:    args.RPCHeader,
		Term:         args.Term,
		PrevLogEntry: args.LastLogIndex,
		PrevLogTerm:  args.LastLogTerm,
	}, &resp)
	return resp.Success, resp.LastLog, err
}

// staleTerms tracks the followers that remember a wrong term for the last entry of their snapshot. The zero value is
// empty. It is safe for concurrent use.
//
// When hashicorp/raft 1.7.3 installs a snapshot, it deletes the log but remembers the index and term of its last entry.
// If that was a conflicting entry at the very index of the snapshot, the consistency check for the next entry fails
// endlessly. Package storage corrects a longer log (see its staleLog), but here Raft does not ask the store.
type staleTerms struct {
	byFollower sync.Map // raft.ServerID to installedSnapshot
}

type installedSnapshot struct {
	leaderTerm uint64 // in which it was sent
	index      uint64
}

// add records that such a follower has installed the snapshot.
func (s *staleTerms) add(id raft.ServerID, args *raft.InstallSnapshotRequest) {
	s.byFollower.Store(id, installedSnapshot{leaderTerm: args.Term, index: args.LastLogIndex})
}

// skipCheck turns off the consistency check of a request that follows the installed snapshot. That is safe, because the
// follower got the preceding entry from this leader, and no other can replace it in the same term.
func (s *staleTerms) skipCheck(id raft.ServerID, args *raft.AppendEntriesRequest) {
	installed, _ := s.byFollower.Load(id)
	if installed == (installedSnapshot{leaderTerm: args.Term, index: args.PrevLogEntry}) {
		args.PrevLogEntry = 0
		args.PrevLogTerm = 0
	}
}

// forget drops the record of a follower.
func (s *staleTerms) forget(id raft.ServerID) { s.byFollower.Delete(id) }

// SetHeartbeatHandler implements raft.Transport. It disables the fast path for heartbeats, because a
// heartbeat that overtakes entries is reported to make logs diverge (hashicorp/raft#695). The price is that a
// follower answers no heartbeats while it installs a snapshot.
func (*RaftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// awaitReturn blocks while a follower cannot be dialed. The heartbeats must not call it, because they notice the return.
//
// hashicorp/raft 1.7.3 doubles its pause after each failure to replicate, up to 10 seconds, and does not end the pause
// when the follower returns. If a rolling restart stopped the next node in that time, the cluster could commit nothing.
// With this wait, an outage of any length counts as one failure.
func (t *RaftTransport) awaitReturn(id raft.ServerID, term uint64) {
	for t.stream.isDown(id) && t.cfg.MayAwaitReturn(id, term) {
		time.Sleep(returnPollInterval)
	}
}

// isHeartbeat reports whether a request comes from Raft's heartbeat goroutine, which sends nothing about the log.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0
}

// retryStale repeats an idempotent RPC after a disconnect. When a peer restarts, each pooled connection to it
// fails once. Raft retries neither a vote request nor TimeoutNow, so each failure would cost an election round or a
// leadership transfer.
func retryStale(rpc func() error) error {
	err := rpc()
	for i := 0; i < raftPoolSize && isDisconnect(err); i++ {
		err = rpc()
	}
	return err
}

// withID passes a node ID through raft.NetworkTransport to streamLayer.Dial.
func withID(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}

// eofConn reports a closed or reset connection as io.EOF, for two reasons. Raft does not log io.EOF as an error. And
// Raft's codec hides every other read error from errors.Is, so isDisconnect would not recognize it.
type eofConn struct{ net.Conn }

func (c eofConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) {
		err = io.EOF
	}
	return n, err
}
