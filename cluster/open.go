package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/version"
)

// ErrRemoved is the reason why a node that was removed from its cluster stops, and why Open rejects its directory.
var ErrRemoved = storage.ErrRemoved

// HasData reports whether a node has ever started in the data directory dir.
func HasData(dir string) bool { return storage.Exists(dir) }

// Open starts a node on its data directory. The node accepts requests at once, and holds them until the cluster
// has a leader. The caller must call Close.
func Open(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	cfg = cfg.withDefaults()
	store, err := openStorage(cfg)
	if err != nil {
		return nil, err
	}
	return start(cfg, store)
}

// start starts a node that owns store.
func start(cfg Config, store *storage.Store) (*Node, error) {
	n := &Node{cfg: cfg, id: store.Identity.Get().ID, store: store, raftChanged: make(chan struct{}, 1)}
	if err := n.openMembership(); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	n.buildRequestPath(n.membership)

	trans := n.servePeers()
	if err := n.startRaft(trans); err != nil {
		return nil, errors.Join(err, trans.Close(), n.closeNetwork(), store.Close())
	}
	n.startWorkers()
	cfg.Metrics.observe(n)
	return n, nil
}

// openMembership creates the membership manager. Unless the node is standalone, it also binds the peer port.
func (n *Node) openMembership() error {
	cfg := n.membershipConfig()
	if !n.cfg.hasPeers() {
		n.membership = membership.New(cfg)
		return nil
	}

	// The manager answers other nodes and runs Preflight before Raft has started. Until then it cannot ask Raft
	// about the stored state, so read that from the disk.
	hasState, err := n.store.HasState()
	if err != nil {
		return err
	}
	cfg.HasState = hasState
	if hasState && (len(cfg.Join) > 0 || n.cfg.RecoverSingle != "") {
		stored, err := n.store.Configuration()
		if err != nil {
			return err
		}
		cfg.StoredServers = stored.Servers
	}

	n.network, err = transport.Listen(transport.Config{
		Listen:    n.cfg.PeerListen,
		Advertise: n.cfg.PeerAdvertise,
		Security:  n.cfg.PeerSecurity,
		Logger:    n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	cfg.Network = n.network
	cfg.ListenIP = n.network.ListenIP()
	n.membership = membership.New(cfg)
	return nil
}

func (n *Node) membershipConfig() membership.Config {
	return membership.Config{
		Identity:        n.store.Identity,
		Dir:             n.cfg.DataDir,
		Logger:          n.cfg.Logger,
		Label:           n.cfg.Label,
		UniqueLabel:     n.cfg.UniqueLabel,
		Version:         version.Name(),
		Join:            n.cfg.Join,
		BootstrapExpect: n.cfg.BootstrapExpect,
		ElectionTimeout: n.cfg.ElectionTimeout,
		Hold:            n.cfg.Hold,
		Versions:        membership.VersionRange{Oldest: oldestPeerVersion, Newest: fsm.NewestVersion},

		// The proposer, state machine and checksummer do not exist yet, so method values would bind nil.
		IsLeader:   func() bool { return n.proposer.isLeader() },
		WasRemoved: func(id string) bool { return slices.Contains(n.stateMachine.view.Load().nodes.Removed, id) },
		Checksum:   n.checksum,
		Writes:     n.writeStatus,

		Stop: n.stopForMembership,
	}
}

// stopForMembership stops a node that may no longer be a member. Being removed is an orderly end. Any other
// reason is fatal.
func (n *Node) stopForMembership(reason error) {
	if !errors.Is(reason, storage.ErrRemoved) {
		n.cfg.Fatal(reason)
		return
	}
	n.Halt() // a removed node receives no more entries, so its requests would never complete
	n.cfg.Stopped(reason)
}

// closableTransport is a transport that Open can close if Raft does not start.
type closableTransport interface {
	raft.Transport
	raft.WithClose
}

// servePeers starts accepting peer connections and returns Raft's transport.
func (n *Node) servePeers() closableTransport {
	if n.network == nil {
		_, trans := raft.NewInmemTransport(raft.ServerAddress(n.id))
		return trans
	}
	trans := transport.NewRaft(transport.RaftConfig{
		Address:        n.network.Address(),
		Dial:           n.membership.DialRaft,
		Observe:        n.membership.Observe,
		LimitCommit:    n.store.LimitCommit,
		Log:            n.store.Log,
		MayAwaitReturn: n.membership.MayAwaitReturn,
		Logger:         raftLogger(n.cfg.Logger),
	})
	n.network.Serve(transport.Handler{
		Introduce: n.membership.Introduce,
		Admit:     n.membership.Admit,
		Handle: map[transport.Purpose]func(net.Conn, transport.Peer){
			transport.Raft:    trans.Handle,
			transport.Forward: func(c net.Conn, peer transport.Peer) { n.followers.Serve(c, peer.Node) },
			transport.RPC:     n.membership.ServeRPC,
		},
	})
	return trans
}

// ReloadCertificate loads the certificate for peers now, and logs the result. It does nothing without mutual TLS.
func (n *Node) ReloadCertificate() {
	if n.network != nil {
		n.network.ReloadCertificate()
	}
}

// CertificateExpiry returns when peers will stop accepting this node's certificate, or zero without mutual TLS.
func (n *Node) CertificateExpiry() time.Time {
	if n.network == nil {
		return time.Time{}
	}
	return n.network.CertificateExpiry()
}

// startRaft prepares the data directory, starts Raft, and connects it with the parts that depend on it.
func (n *Node) startRaft(trans raft.Transport) (err error) {
	cfg := n.cfg.raftConfig(n.id)
	if err := n.membership.Preflight(); err != nil {
		return err
	}
	if err := n.prepareStorage(cfg, trans); err != nil {
		return err
	}

	n.raft, err = raft.NewRaft(cfg, n.stateMachine, n.store.Log, n.store.Stable, n.store.Snapshots, trans)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	n.transport = trans
	n.proposer.raft = n.raft
	n.store.LimitApplyQueue(n.raft)

	// Parallel writes let a leader replicate an entry while it fsyncs it. A standalone node would gain nothing.
	if n.network != nil {
		n.store.StartParallelWrites(n.raft)
	}
	n.membership.Start(n.raft)
	return nil
}

// startWorkers starts the node's goroutines. Close stops them.
func (n *Node) startWorkers() {
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel

	n.wg.Go(func() { n.watchRaft(ctx) })
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.followers.Run(ctx) })
	n.wg.Go(func() { n.enforceDeadlines(ctx) })
	n.wg.Go(func() { n.checksummer.run(ctx) })
	n.wg.Go(func() { (&watchdog{node: n}).run(ctx) })
	if n.network != nil {
		n.wg.Go(func() { n.forwarder.Run(ctx) })
		n.wg.Go(func() { n.watchDivergence(ctx) })
		n.wg.Go(func() { n.adjustElectionTimeout(ctx) })
	}

	// Compaction can block until Raft shuts down, so Close waits for it separately.
	n.compaction.Go(func() { n.compactLog(ctx) })
}
