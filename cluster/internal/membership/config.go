package membership

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
)

const (
	probeTimeout     = time.Second      // how long a probed node has to answer
	changeTimeout    = 10 * time.Second // how long one membership change may take
	discoveryTimeout = 10 * time.Second // how long a node looks for its cluster before it gives up
	unreachableAfter = 3 * time.Second  // how long a member may be silent before it is unreachable
	absencePatience  = 5 * time.Minute  // how long a member may be away, as for a reboot, before that is an error
	maxLag           = 5 * time.Second  // how far behind the leader a node may be, and still be in sync
	logInterval      = 30 * time.Second // the minimum time between repeats of a log message

	// maxReplicationTime is how long an entry may take to reach a follower. The transport gives up after this time.
	maxReplicationTime = transport.RaftTimeout
)

// listenTime is how long a node must listen to be sure of a call from a running cluster that lists the node's
// address. In every round of background work, without a back-off, the leader polls all members. Each follower calls
// its leader, or all members if it has no leader. A call takes at most probeTimeout, and the pause between rounds
// at most 1.5 seconds.
const listenTime = 3 * time.Second

// Network connects the node to its peers. See [transport.Network].
type Network interface {
	Address() string
	Dial(ctx context.Context, address string, p transport.Purpose) (net.Conn, transport.Peer, error)
	Call(ctx context.Context, address string, request, response any) (transport.Peer, error)
	Poll(ctx context.Context, address string, request, response any) (transport.Peer, error)
}

// Config configures a Manager. The callbacks must be safe for concurrent use. Except for Stop, they
// must not block.
type Config struct {
	Identity *storage.IdentityStore
	Network  Network    // nil for a standalone node, which has no peers
	ListenIP netip.Addr // of the peer port, for messages
	Dir      string     // data directory, for the cached member list
	Logger   *slog.Logger

	// HasState reports whether Dir holds Raft state, and StoredServers is the configuration in it. Both apply
	// only until Raft starts. StoredServers is needed only if Join is set, and for Manager.FindOtherMember.
	HasState      bool
	StoredServers []raft.Server

	Label string // the node's name for operators
	// UniqueLabel is set if the operator chose Label. No two live members can share such a label, and a
	// new node replaces an unreachable member that has it.
	UniqueLabel bool
	Version     string       // of this binary, for operators
	Versions    VersionRange // the entry versions that this binary supports

	Join            []string // peer addresses for discovery; may include this node's
	BootstrapExpect int      // number of empty nodes that form a cluster; 0 means join only
	ElectionTimeout time.Duration
	Hold            time.Duration // how long Add, Remove and Transfer wait for a leader

	// IsLeader reports whether this node leads and has applied all entries of earlier terms.
	IsLeader func() bool
	// WasRemoved reports whether an applied configuration change removed the node. It must be up to
	// date by the time Raft completes the future of that change.
	WasRemoved func(id string) bool
	// Checksum returns this node's latest state checksum.
	Checksum func() Checksum
	// Writes returns the status of this node's writes.
	Writes func() WriteStatus
	// Stop is called at most once, when the node must stop serving. The reason is
	// [storage.ErrRemoved] or a problem that only the operator can fix. Stop must not call
	// [Manager.Close], which may wait for the calling goroutine.
	Stop func(reason error)

	patience time.Duration // replaces absencePatience in tests, if it is not 0
}

// interval is the average time between two rounds of background work.
func (c *Config) interval() time.Duration { return min(time.Second, c.ElectionTimeout*3/2) }

// retryInterval is the pause between attempts while waiting for an election.
func (c *Config) retryInterval() time.Duration { return c.interval() / 16 }
