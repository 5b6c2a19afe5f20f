package cluster

import (
	"errors"
	"fmt"
	"math"
	"net"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/membership"
	"github.com/semserver/semserver/cluster/transport"
)

// startRaft opens the peer port, prepares the data directory and starts Raft.
func (n *Node) startRaft() (err error) {
	cfg := n.raftConfig()
	trans, err := n.connect(cfg)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, closeTransport(trans), n.disconnect())
		}
	}()
	if err := n.membership.Preflight(); err != nil {
		return err
	}
	if err := n.prepareStorage(cfg, trans); err != nil {
		return err
	}
	n.stateMachine.flushed = n.store.BeforeApply
	n.raft, err = raft.NewRaft(cfg, n.stateMachine, n.store.Log, n.store.Stable, n.store.Snapshots, trans)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	n.proposer.raft = n.raft
	if n.network != nil {
		n.store.StartParallelWrites(n.raft)
	}
	n.membership.Start(n.raft)
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	patience := soloTimeout
	if n.cfg.PeerListen != "" {
		patience = n.cfg.ElectionTimeout
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(n.id)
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

// connect opens the peer port and returns Raft's transport. A standalone node does not listen.
func (n *Node) connect(cfg *raft.Config) (raft.Transport, error) {
	if n.cfg.PeerListen == "" {
		_, trans := raft.NewInmemTransport(raft.ServerAddress(n.id))
		return trans, nil
	}
	var stored raft.Configuration
	hasState, err := n.store.HasState()
	if err == nil && hasState && len(n.cfg.Join) > 0 {
		stored, err = n.store.Configuration()
	}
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
	members := n.membershipConfig()
	members.Network, members.HasState, members.Stored = n.network, hasState, stored.Servers
	n.membership = membership.New(members)
	trans := transport.NewRaft(transport.RaftConfig{
		Address: n.network.Address(), Dial: n.membership.DialRaft, Observe: n.membership.Observe,
		LimitCommit: n.store.LimitCommit, Logger: cfg.Logger,
	})
	n.network.Serve(transport.Handler{
		Introduce: n.membership.Introduce,
		Admit:     n.membership.Admit,
		Handle: map[transport.Purpose]func(net.Conn, transport.Peer){
			transport.Raft:    trans.Handle,
			transport.Forward: n.serveFollower,
			transport.RPC:     n.membership.ServeRPC,
		},
	})
	return trans, nil
}

// closeTransport closes a transport that Raft has not taken over.
func closeTransport(trans raft.Transport) error {
	if c, ok := trans.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// disconnect closes the peer port and all peer connections.
func (n *Node) disconnect() error {
	if n.network == nil {
		return nil
	}
	n.membership.Close()
	return n.network.Close()
}

func (n *Node) clusterID() string { return n.identity.Get().Cluster }
