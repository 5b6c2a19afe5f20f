package server

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/wire"
)

// ClusterAdmin lists and changes the nodes of the cluster. It must work on any node and be safe for concurrent use.
// Its methods must return within seconds, because Shutdown waits for them.
//
// The context is canceled when the client disconnects; a change must not start after that. Errors are sent to
// the client, with the code ERR unless they wrap a *semaphore.Error.
type ClusterAdmin interface {
	// List returns the members as this node sees them. It must not block.
	List() []Member
	// Add adds the empty node at a peer address (host:port), and returns its ID.
	Add(ctx context.Context, address string) (id string, err error)
	// Remove removes a node, which need not be running. It returns false if there is no such member.
	Remove(ctx context.Context, id string) (bool, error)
	// Transfer transfers leadership to a node, or to the best candidate if id is empty.
	Transfer(ctx context.Context, id string) error
	// Snapshot writes a snapshot to this node's data directory, and truncates its log.
	Snapshot(ctx context.Context) error
}

// Member is a node of the cluster.
type Member struct {
	ID      string // generated with the data directory
	Label   string // chosen by the operator; may be empty
	Address string // host:port for peers; empty if it has none
	Role    string // leader, follower, candidate, unreachable, or unknown if not contacted yet
	Voter   bool
	Self    bool  // this is the local node
	Applied int64 // index of the last applied log entry; -1 if unknown

	Reachable bool          // it runs, and has answered recently
	Version   string        // of its binary; empty if unknown
	Uptime    time.Duration // valid if it is reachable
	Lag       int64         // log entries that it is behind the leader; -1 if unknown
}

// wireNode returns the member as clients see it.
func (m Member) wireNode() wire.Node {
	node := wire.Node{
		ID:        m.ID,
		Label:     m.Label,
		Address:   m.Address,
		Role:      m.Role,
		Voter:     m.Voter,
		Self:      m.Self,
		Applied:   m.Applied,
		Reachable: m.Reachable,
		Version:   m.Version,
	}
	if m.Reachable {
		node.UptimeMS = new(m.Uptime.Milliseconds())
	}
	if m.Lag >= 0 {
		node.Lag = new(m.Lag)
	}
	return node
}
