package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// Introduce returns this node's side of the handshake. See [transport.Handler].
func (m *Manager) Introduce() transport.Peer {
	return transport.Peer{Cluster: m.self.cluster(), Node: m.self.id, Address: m.self.address}
}

// Admit decides whether to accept a connection. RPCs are open to every authenticated peer, because discovery needs
// them. For any other purpose the peer must have this node's cluster ID, and accepting the connection pins this node
// to that cluster (see localNode.pin).
func (m *Manager) Admit(purpose transport.Purpose, peer transport.Peer) error {
	m.bootstrapper.recordConnection(peer)

	switch {
	case purpose == transport.RPC:
		return nil
	case peer.Node == m.self.id:
		return errDuplicate
	case !m.duplicateCheckPassed.Load():
		return transport.NotYet(errStarting)
	}

	// errNoCluster is expected on a node that has lost its disk. Until that node has joined again, the cluster keeps
	// dialing its address to reach the old member.
	err := m.self.pin(peer.Cluster)
	if errors.Is(err, errNoCluster) {
		return transport.NotYet(err)
	}
	return err
}

// DialRaft connects to the member that Raft knows at address, or to its new address if it has moved. It
// fails while this node is starting, and if the node that answers has another cluster ID or node ID, or too old a build.
func (m *Manager) DialRaft(ctx context.Context, id, address string) (net.Conn, error) {
	return m.dial(ctx, transport.Raft, id, plainAddress(address))
}

// DialForward is like DialRaft, but opens a connection for forwarding requests.
func (m *Manager) DialForward(ctx context.Context, id, address string) (net.Conn, error) {
	return m.dial(ctx, transport.Forward, id, address)
}

func (m *Manager) dial(ctx context.Context, purpose transport.Purpose, id, address string) (net.Conn, error) {
	if !m.duplicateCheckPassed.Load() {
		return nil, errStarting
	}
	address = m.list.address(id, address)
	if err := m.checkBuild(ctx, id, address); err != nil {
		return nil, err
	}
	conn, peer, err := m.self.Network.Dial(ctx, address, purpose)
	if err != nil {
		return nil, fmt.Errorf("connect to %s at %s: %w", id, address, err)
	}

	cluster := m.self.cluster()
	if peer.Node != id || peer.Cluster != cluster {
		conn.Close()
		return nil, fmt.Errorf("connect to %s of cluster %s at %s: reached node %s of cluster %q", id, cluster, address, peer.Node, peer.Cluster)
	}
	return conn, nil
}

// checkBuild refuses a member that has no entry version in common with this node. So this node never gets its vote, and
// never sends it an entry or a request at which it would exit.
func (m *Manager) checkBuild(ctx context.Context, id, address string) error {
	if m.list.checkVersions(id) == nil {
		return nil
	}

	// The member may have been upgraded since the last contact.
	info, err := m.client.probe(ctx, address)
	if err != nil {
		return fmt.Errorf("probe %s at %s: %w", id, address, err)
	}
	m.list.recordProbe(probeResult{nodeInfo: info, dialed: address})

	err = m.list.checkVersions(id)
	m.self.logIfError(slog.LevelError, "cannot work with a member", err)
	return err
}

// Observe records the result of a Raft RPC to a member. It logs when the member becomes unreachable and when it
// recovers.
func (m *Manager) Observe(id raft.ServerID, address raft.ServerAddress, err error) {
	plain := plainAddress(string(address))
	if err == nil {
		m.health.succeeded(string(id), plain)
	} else if !inconclusive(err) {
		m.health.failed(string(id), plain, err)
	}
}
