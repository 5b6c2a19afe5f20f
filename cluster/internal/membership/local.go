package membership

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/internal/loglimit"
)

// localNode is this node's identity and its view of Raft. It is safe for concurrent use.
type localNode struct {
	Config
	id      string // Raft server ID
	address string // advertised peer address; empty for a standalone node
	process string // random for each start; see nodeInfo.Process
	created time.Time
	limiter *loglimit.Limiter

	raft    *raft.Raft // valid once started is set
	started atomic.Bool

	draining   atomic.Bool           // HandOver was called
	stopReason atomic.Pointer[error] // the reason given in the first call of stop

	// For other processes with this node's ID; see client.duplicateFound.
	copySuspected atomic.Bool // the reconciler's next round must run discovery
	youngerCopies sync.Map    // maps a nodeInfo.Process to the time.Time at which that process was first found running

	// A node is pinned once it has accepted a connection from its cluster; see pin.
	pinMu  sync.Mutex  // serializes pin and release
	pinned atomic.Bool // Invariant: once it is set, the cluster ID does not change.
}

func newLocalNode(cfg Config) *localNode {
	cfg.patience = cmp.Or(cfg.patience, absencePatience)
	n := &localNode{
		Config:  cfg,
		id:      cfg.Identity.Get().ID,
		process: storage.NewID(),
		created: time.Now(),
		limiter: loglimit.New(cfg.Logger, logInterval),
	}
	if !n.standalone() {
		n.address = cfg.Network.Address()
	}
	return n
}

// info returns what this node reports when it is probed.
func (n *localNode) info() nodeInfo {
	// Read hasState first: once it is true, the cluster ID no longer changes.
	hasState := n.hasState()
	cluster := n.cluster()

	info := nodeInfo{
		metadata: metadata{
			ID:          n.id,
			Label:       n.Label,
			UniqueLabel: n.UniqueLabel,
			Address:     n.address,
			Version:     n.Version,
			Versions:    n.Versions,
		},
		Process:  n.process,
		HasState: hasState,
		Cluster:  cluster,
		Expect:   n.BootstrapExpect,
		Role:     roleStarting,
		Draining: n.draining.Load(),
		Pinned:   n.pinned.Load(),
		Uptime:   time.Since(n.created),
	}
	if !n.started.Load() {
		return info
	}

	info.Role = strings.ToLower(n.raft.State().String())
	info.Applied = n.raft.AppliedIndex()
	info.LastIndex = n.raft.LastIndex()
	info.Leader.Node, info.Leader.Address = n.leader()
	info.Checksum = n.Checksum()
	info.Writes = n.Writes()
	return info
}

// standalone reports whether the node runs without peers.
func (n *localNode) standalone() bool { return n.Network == nil }

// cluster returns the node's cluster ID or reservation, or "".
func (n *localNode) cluster() string { return n.Identity.Get().Cluster }

// hasState reports whether the node has stored a term or an entry, which ties it to its cluster permanently.
func (n *localNode) hasState() bool {
	if !n.started.Load() {
		return n.HasState
	}
	return n.raft.LastIndex() > 0 || n.raft.CurrentTerm() > 0
}

// leading reports whether this node is the leader and has applied all entries of earlier terms. It also asks Raft,
// because Config.IsLeader may still be true for a moment after Raft has stepped down.
func (n *localNode) leading() bool { return n.IsLeader() && n.raft.State() == raft.Leader }

// leader returns the leader as Raft knows it, or empty strings.
func (n *localNode) leader() (id, address string) {
	raftAddress, raftID := n.raft.LeaderWithID()
	return string(raftID), string(raftAddress)
}

// servers returns the latest Raft configuration, which may be uncommitted, with plain addresses.
func (n *localNode) servers() []raft.Server {
	servers := n.StoredServers
	if n.started.Load() {
		servers = n.raft.GetConfiguration().Configuration().Servers // never blocks or fails
	}

	servers = slices.Clone(servers)
	for i, s := range servers {
		servers[i].Address = raft.ServerAddress(plainAddress(string(s.Address)))
	}
	return servers
}

// server returns a member's entry in the configuration.
func (n *localNode) server(id string) (raft.Server, bool) {
	for _, s := range n.servers() {
		if string(s.ID) == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

func (n *localNode) isMember(id string) bool {
	_, ok := n.server(id)
	return ok
}

// listedAt reports whether the configuration has the member at the given address.
func (n *localNode) listedAt(id, address string) bool {
	s, ok := n.server(id)
	return ok && string(s.Address) == address
}

// listedAtOwnAddress is false for a node that has moved, was removed, or has not received the configuration yet.
func (n *localNode) listedAtOwnAddress() bool { return n.listedAt(n.id, n.address) }

func (n *localNode) voters() []string {
	var ids []string
	for _, s := range n.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// onlyVoter reports whether this node is a quorum by itself.
func (n *localNode) onlyVoter() bool { return slices.Equal(n.voters(), []string{n.id}) }

// quorum is the number of voters that make a majority.
func (n *localNode) quorum() int { return len(n.voters())/2 + 1 }

// stop records why the node must stop serving, and calls Config.Stop the first time. If Raft has not started yet, it
// only records the reason, and Manager.Preflight returns it.
func (n *localNode) stop(reason error) {
	if codeOf(reason) == errRemoved {
		reason = storage.ErrRemoved
		err := n.Identity.Set(func(id *storage.Identity) { id.Removed = true })
		n.logIfError(slog.LevelError, "cannot record this node's removal", err)
	}

	first := n.stopReason.CompareAndSwap(nil, &reason)
	if first && n.started.Load() {
		n.Stop(reason)
	}
}

// stopError returns the reason passed to stop, or nil.
func (n *localNode) stopError() error {
	if reason := n.stopReason.Load(); reason != nil {
		return *reason
	}
	return nil
}

// logLimited logs msg at most once per logInterval.
func (n *localNode) logLimited(level slog.Level, msg string, args ...any) {
	n.limiter.Log(level, msg, "", args...)
}

// logIfError calls logLimited if err is not nil.
func (n *localNode) logIfError(level slog.Level, msg string, err error) {
	if err != nil {
		n.logLimited(level, msg, "error", err)
	}
}
