package cluster

import (
	"errors"
	"fmt"
	"math"
	"net"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/transport"
)

// startRaft starts Raft on the stores. A node without peers forms a cluster of one where they are empty;
// one with peers waits until it has found them.
func (n *Node) startRaft() (err error) {
	cfg := n.raftConfig()
	trans, err := n.connect(cfg)
	if err != nil {
		return err
	}
	started := false
	defer func() { // also when the stores panic over what they cannot read
		if !started {
			err = errors.Join(err, shut(trans), n.disconnect())
		}
	}()
	if err := n.refuseForeigners(); err != nil {
		return err
	}
	if err := n.prepareStorage(cfg, trans); err != nil {
		return err
	}
	n.machine.flushed = n.store.BeforeApply
	n.raft, err = raft.NewRaft(cfg, n.machine, n.store.Log, n.store.Stable, n.store.Snapshots, trans)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	started = true
	n.proposer.raft = n.raft
	if n.membership != nil {
		n.store.StartParallelWrites(n.raft)
		n.membership.begin(n.raft)
	}
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	patience := soloTimeout
	if n.cfg.PeerListen != "" {
		patience = n.cfg.ElectionTimeout
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(n.id.ID)
	cfg.Logger = raftLogger(n.cfg.Logger)
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = patience, patience, patience
	cfg.CommitTimeout = commitTimeout
	cfg.MaxAppendEntries = maxAppendEntries
	cfg.TrailingLogs = trailingEntries
	cfg.SnapshotThreshold = math.MaxUint64 // see snapshots.go
	cfg.ShutdownOnRemove = false
	cfg.NoLegacyTelemetry = true
	return cfg
}

// connect opens the node's way to its peers, and returns it as Raft wants it. Without peers nothing
// listens.
func (n *Node) connect(cfg *raft.Config) (raft.Transport, error) {
	if n.cfg.PeerListen == "" {
		_, trans := raft.NewInmemTransport(raft.ServerAddress(n.id.ID))
		return trans, nil
	}
	begun, err := n.store.HasState()
	if err != nil {
		return nil, err
	}
	n.network, err = transport.Listen(transport.Config{
		Listen: n.cfg.PeerListen, Advertise: n.cfg.PeerAdvertise, Logger: n.cfg.Logger,
		Security: n.cfg.PeerSecurity, MaxConns: n.cfg.MaxPeers,
	})
	if err != nil {
		return nil, err
	}
	n.membership = newMembership(n)
	n.membership.network = n.network
	n.membership.begun = begun
	trans := transport.NewRaft(transport.RaftConfig{
		Address: n.network.Address(), Dial: n.membership.dialRaft, Observe: n.membership.absent.note,
		LimitCommit: n.store.LimitCommit, Logger: cfg.Logger,
	})
	n.network.Serve(transport.Handler{
		Introduce: n.introduce,
		Admit:     n.admit,
		Handle: map[transport.Purpose]func(net.Conn, transport.Peer){
			transport.Raft:    trans.Handle,
			transport.Forward: n.host,
			transport.RPC:     n.membership.receive,
		},
	})
	return trans, nil
}

// shut closes a transport of which Raft has not become the owner.
func shut(trans raft.Transport) error {
	if c, ok := trans.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// disconnect ends what connect has begun.
func (n *Node) disconnect() error {
	if n.network == nil {
		return nil
	}
	n.membership.cancel()
	return n.network.Close()
}

func (n *Node) clusterID() string { return n.id.read().Cluster }

func (n *Node) introduce() transport.Peer {
	return transport.Peer{Cluster: n.clusterID(), Node: n.id.ID, Address: n.network.Address()}
}

// admit decides who may connect. Anybody may ask questions: that is how nodes find each other. All
// else is for nodes of the same cluster.
func (n *Node) admit(p transport.Purpose, g transport.Peer) error {
	switch {
	case p == transport.RPC:
		return nil
	case g.Node == n.id.ID:
		return errTwin
	case !n.membership.cleared.Load():
		return errStarting
	}
	return n.id.speak(g.Cluster)
}
