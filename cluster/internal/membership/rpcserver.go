package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"net"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// ServeRPC answers the requests on a connection with purpose [transport.RPC] and closes the connection.
func (m *Manager) ServeRPC(conn net.Conn, from transport.Peer) {
	transport.ServeCalls(conn, probeTimeout, func(ctx context.Context, body json.RawMessage) (any, error) {
		return m.serve(ctx, from, body)
	})
}

// serve decodes and handles a request. An error with a code travels in the response, any other as text.
func (m *Manager) serve(ctx context.Context, from transport.Peer, body []byte) (response, error) {
	m.bootstrapper.recordConnection(from) // Admit sees a reused connection only once, so record each request too

	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return response{}, fmt.Errorf("decode request: %w", err)
	}

	// The request ends when its caller stops waiting, or when the Manager is closed.
	ctx, cancel := context.WithTimeout(ctx, min(req.Timeout, changeTimeout))
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel)
	defer stop()

	resp, err := m.handle(ctx, from, req)
	if c := codeOf(err); c != "" {
		return response{Code: c}, nil
	}
	return resp, err
}

func (m *Manager) handle(ctx context.Context, from transport.Peer, req request) (response, error) {
	if req.Op == opInfo {
		if from.Node == m.self.id && req.Process != m.self.process && m.self.onlyVoter() {
			// The caller has this node's ID, and may be waiting for this process to stop; see awaitYoungerCopy.
			m.self.copySuspected.Store(true)
		}
		return response{Info: m.handleInfo(from)}, nil
	}

	// All other requests wait until Raft runs. Before that, --recover-single may still change the cluster ID.
	for !m.self.started.Load() {
		sleepJittered(ctx, m.self.retryInterval())
		if ctx.Err() != nil {
			return response{}, errTimeout
		}
	}

	if req.Op == opReserve {
		return response{}, m.bootstrapper.handleReserve(from, req)
	}
	if from.Cluster != m.self.cluster() || !m.self.leading() {
		return response{}, errNoLeader
	}
	return m.handleAsLeader(ctx, from, req)
}

// handleInfo answers a probe.
func (m *Manager) handleInfo(from transport.Peer) nodeInfo {
	info := m.self.info()
	if !m.duplicateCheckPassed.Load() {
		info.Role = roleStarting // this node may be a copy that is about to stop, and must not stop the original
	}
	info.ListsCaller = m.self.isMember(from.Node)
	if !info.HasState && from.Node != m.self.id {
		info.Peers = m.bootstrapper.recordCaller(from)
	}
	return info
}

// handleAsLeader serves a request of a node of this cluster, which may be this node.
func (m *Manager) handleAsLeader(ctx context.Context, from transport.Peer, req request) (resp response, err error) {
	switch req.Op {
	case opMembers:
		// Until the leader has polled the members, its list is incomplete. A follower that copied the list now would
		// report itself ready too early.
		if !m.list.synced.Load() {
			return resp, errNoLeader
		}
		resp.Members = m.list.report()
	case opJoin:
		err = m.changer.join(ctx, from.Node, from.Address)
	case opAdd:
		resp.ID, err = m.changer.add(ctx, req.Target)
	case opRemove:
		resp.ID, err = m.changer.remove(ctx, req.Target)
	case opTransfer:
		err = m.changer.transfer(ctx, req.Target)
	default:
		err = fmt.Errorf("unknown request %q: the nodes run different versions", req.Op)
	}
	return resp, err
}
