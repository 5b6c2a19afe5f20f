package cluster

import (
	"cmp"
	"log/slog"
	"math"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/cluster/internal/transport"
	"github.com/semserver/semserver/semaphore"
)

// MaxPeerConns is how many connections from other nodes a node accepts. Each takes a file descriptor.
const MaxPeerConns = transport.MaxConns

// PeerSecurity selects how nodes authenticate each other: with a shared secret, with mutual TLS, or not at all.
type PeerSecurity = transport.Security

// MinElectionTimeout is the lower limit of Config.ElectionTimeout. Below it, a slow disk looks like a dead leader.
const MinElectionTimeout = 100 * time.Millisecond

const (
	// standaloneElectionTimeout is short, because a standalone node only waits for itself.
	standaloneElectionTimeout = 50 * time.Millisecond
	// commitTimeout is how soon an idle leader sends its commit index to the followers.
	commitTimeout = 25 * time.Millisecond
	// maxAppendEntries limits the entries that Raft puts into one RPC. With many more, a request of large entries would
	// time out on a slow link. transport.AddCommitted adds further entries if they are small.
	maxAppendEntries = 32
	// minTrailingLogs is the minimum number of entries that a snapshot leaves in the log. It exceeds what a leader can
	// have in flight, so the log keeps the last entry on which two nodes agree.
	minTrailingLogs = 512
)

// Config configures a Node. Start with DefaultConfig and set DataDir.
type Config struct {
	DataDir string // created if it does not exist
	// Label is the node's name for operators (--node-id). The Raft server ID is random and stored in DataDir.
	Label string
	// UniqueLabel is set if the operator chose Label. It must then be unique among the live members, and a new
	// node replaces an unreachable member that has it.
	UniqueLabel bool

	// PeerListen is the host:port for connections from other nodes. If it is empty, the node is standalone.
	PeerListen string
	// PeerAdvertise is the host:port at which other nodes reach this one. The default is PeerListen.
	PeerAdvertise string
	// Join lists peer addresses for discovery. It may include this node's.
	Join []string
	// BootstrapExpect is the number of empty nodes that form a new cluster. With 0 the node only joins.
	BootstrapExpect int
	// PeerSecurity selects how nodes authenticate each other.
	PeerSecurity PeerSecurity
	// ElectionTimeout is how long the leader may be silent before a follower starts an election.
	ElectionTimeout time.Duration

	// RecoverSingle makes this node the only member after a permanent loss of quorum. Entries that only the
	// other nodes had are lost. The value is the one that the node logs while it has no quorum. It has no effect on any
	// other node, or once the node has had a quorum again.
	RecoverSingle string

	Limits semaphore.Limits
	// Hold is how long a request waits to be applied, for example during an election.
	Hold time.Duration
	// WaiterGrace is how long a waiter keeps its position after its node is lost.
	WaiterGrace time.Duration
	// SnapshotBytes is the amount of log that triggers a snapshot. Above 256 MiB of state, it grows with the state.
	SnapshotBytes int64

	// Fatal is called when the node cannot continue safely, for example if it cannot apply an entry or store a vote.
	// It must not return. The default panics.
	Fatal func(error)
	// Stopped is called when the node has halted because it can no longer be a member. The owner must then call
	// Close from another goroutine. The default is Fatal.
	Stopped func(reason error)
	// Expired, if set, is called for each lease that expires while this node leads. It must not block.
	Expired func(semaphore.Expiry)
	// Applied, if set, is called on every node for each entry that expires leases or makes changes, also when the node
	// replays its log. at is the leader's time. It must not block or use the node.
	Applied func(at time.Time, expired []semaphore.Expiry, changes []semaphore.Change)
	// Tallied, if set, is called on every node with what groups have used, but not when the node replays its log. It must not
	// block, use the node, or retain its argument.
	Tallied func([]semaphore.GroupTally)

	Clock   Clock
	Logger  *slog.Logger // optional
	Metrics *Metrics     // optional

	wrapLog func(raft.LogStore) raft.LogStore // injects disk faults in tests

	// The limits of the watchdog. Only tests set these.
	handOverAfter time.Duration
	exitAfter     time.Duration
}

// DefaultConfig returns the defaults of the command-line flags.
func DefaultConfig() Config {
	return Config{
		Label:           "semserver",
		ElectionTimeout: 500 * time.Millisecond,
		Limits:          semaphore.DefaultLimits(),
		Hold:            5 * time.Second,
		WaiterGrace:     5 * time.Second,
		SnapshotBytes:   64 << 20,
		Clock:           SystemClock(),
	}
}

// hasPeers is false for a standalone node.
func (c Config) hasPeers() bool { return c.PeerListen != "" }

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Metrics == nil {
		c.Metrics = NewMetrics(prometheus.NewRegistry())
	}
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	if c.Stopped == nil {
		c.Stopped = c.Fatal
	}
	if c.Clock.Monotonic == nil || c.Clock.Wall == nil {
		c.Clock = SystemClock()
	}

	// The libraries close a connection after two seconds of silence. With the default election timeout, the handover
	// comes sooner, so the clients of the followers stay connected.
	c.handOverAfter = cmp.Or(c.handOverAfter, max(time.Second, 2*c.ElectionTimeout))
	// Most stalls end sooner than this, and then need no restart.
	c.exitAfter = cmp.Or(c.exitAfter, 30*time.Second)
	return c
}

// raftConfig returns the settings of hashicorp/raft for the node with this ID.
func (c Config) raftConfig(id string) *raft.Config {
	timeout := c.ElectionTimeout
	if !c.hasPeers() {
		timeout = standaloneElectionTimeout
	}

	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(id)
	cfg.Logger = raftLogger(c.Logger)
	cfg.HeartbeatTimeout = timeout
	cfg.ElectionTimeout = timeout
	cfg.LeaderLeaseTimeout = timeout
	cfg.CommitTimeout = commitTimeout
	cfg.MaxAppendEntries = maxAppendEntries
	cfg.TrailingLogs = minTrailingLogs
	cfg.SnapshotThreshold = math.MaxUint64 // see compactLog
	cfg.ShutdownOnRemove = false           // package membership stops a removed node
	cfg.NoLegacyTelemetry = true
	return cfg
}
