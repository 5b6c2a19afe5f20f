package membership

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
)

// localNode is this node's identity and its view of Raft. It is safe for concurrent use.
type localNode struct {
	Config
	id, address, process string
	limiter              *transport.LogLimiter

	raft    *raft.Raft // valid once started is set
	started atomic.Bool

	draining   atomic.Bool
	stopReason atomic.Pointer[error]

	mu     sync.Mutex // orders pin and release
	pinned atomic.Bool
}

func newLocalNode(cfg Config) *localNode {
	n := &localNode{
		Config: cfg, id: cfg.Identity.Get().ID, process: storage.NewID(),
		limiter: transport.NewLogLimiter(cfg.Logger, logInterval),
	}
	if cfg.Network != nil {
		n.address = cfg.Network.Address()
	}
	return n
}

func (n *localNode) info() nodeInfo {
	// Read HasState first: once it is true, the cluster ID no longer changes.
	info := nodeInfo{
		metadata: metadata{
			ID: n.id, Label: n.Label, UniqueLabel: n.UniqueLabel,
			Address: n.address, ClientAddress: n.ClientAddress, Versions: n.Versions,
		},
		Process: n.process, HasState: n.hasState(), Cluster: n.cluster(), Expect: n.BootstrapExpect,
		Role: roleStarting, Draining: n.draining.Load(), Pinned: n.pinned.Load(),
	}
	if !n.started.Load() {
		return info
	}
	info.Role, info.Applied = strings.ToLower(n.raft.State().String()), n.raft.AppliedIndex()
	info.Leader.Node, info.Leader.Address = n.leader()
	if n.Checksum != nil {
		info.Checksum = n.Checksum()
	}
	return info
}

func (n *localNode) cluster() string { return n.Identity.Get().Cluster }

// hasState reports whether the node has stored a term or an entry, which ties it to its cluster permanently.
func (n *localNode) hasState() bool {
	if !n.started.Load() {
		return n.HasState
	}
	return n.raft.LastIndex() > 0 || n.raft.CurrentTerm() > 0
}

// leading is Config.IsLeader, which may lag behind when Raft steps down, checked against Raft.
func (n *localNode) leading() bool { return n.IsLeader() && n.raft.State() == raft.Leader }

func (n *localNode) leader() (id, address string) {
	a, i := n.raft.LeaderWithID()
	return string(i), string(a)
}

// servers returns the latest Raft configuration, which may be uncommitted. Callers must not modify it.
func (n *localNode) servers() []raft.Server {
	if !n.started.Load() {
		return n.StoredServers
	}
	return n.raft.GetConfiguration().Configuration().Servers // never blocks or fails
}

func (n *localNode) server(id string) (raft.Server, bool) {
	servers := n.servers()
	if i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id }); i >= 0 {
		return servers[i], true
	}
	return raft.Server{}, false
}

// listedAt reports whether the configuration has the member at the given address.
func (n *localNode) listedAt(id, address string) bool {
	s, ok := n.server(id)
	return ok && string(s.Address) == address
}

func (n *localNode) voters() []string {
	var ids []string
	for _, s := range n.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// reserve durably reserves this empty node for a cluster. It is idempotent. The founder is the node
// that asked for the reservation, or nil if this node is joining on its own initiative.
func (n *localNode) reserve(cluster string, founder *storage.NodeAddr) error {
	return n.Identity.Update(func(id *storage.Identity) error {
		switch {
		case id.Removed:
			return errRemoved
		case id.Cluster == cluster:
			return nil
		case n.hasState():
			return fmt.Errorf("node %s is not empty: it belongs to cluster %s", n.id, id.Cluster)
		case id.Cluster != "":
			return fmt.Errorf("node %s is reserved for another cluster (%s)", n.id, id.Cluster)
		}
		id.Cluster, id.Founder = cluster, founder
		return nil
	})
}

// release cancels the reservation for cluster, unless it is pinned.
func (n *localNode) release(cluster string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.Identity.Update(func(id *storage.Identity) error {
		switch {
		case id.Cluster != cluster || n.hasState():
			return nil
		case n.pinned.Load():
			return fmt.Errorf("cluster %s has already connected to this node; restart the node", cluster)
		}
		id.Cluster, id.Founder = "", nil
		return nil
	})
	n.logIfError(slog.LevelError, "cannot release reservation", err)
}

// pin checks that cluster is this node's cluster and prevents release until the process exits. Once a
// Raft connection is accepted, a message can arrive at any time, and it must not arrive after the node
// has moved on to another cluster.
func (n *localNode) pin(cluster string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch id := n.Identity.Get(); {
	case id.Removed:
		return errRemoved
	case id.Cluster == "":
		return errNoCluster
	case id.Cluster != cluster:
		return fmt.Errorf("this node belongs to cluster %s, not to %q", id.Cluster, cluster)
	}
	n.pinned.Store(true)
	return nil
}

// stop records why the node must stop serving. Before Raft starts, Manager.Preflight reports the reason.
func (n *localNode) stop(reason error) {
	if codeOf(reason) == errRemoved {
		reason = storage.ErrRemoved
		err := n.Identity.Update(func(id *storage.Identity) error { id.Removed = true; return nil })
		n.logIfError(slog.LevelError, "cannot record this node's removal", err)
	}
	if n.stopReason.CompareAndSwap(nil, &reason) && n.started.Load() {
		n.Stop(reason)
	}
}

// stopped returns the reason passed to stop, or nil.
func (n *localNode) stopped() error {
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
