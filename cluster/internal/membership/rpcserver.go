package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"net"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// ServeRPC answers the request on a connection with purpose [transport.RPC] and closes the connection.
func (m *Manager) ServeRPC(conn net.Conn, from transport.Peer) {
	transport.ServeCall(conn, probeTimeout, func(ctx context.Context, body json.RawMessage) (any, error) {
		return m.serve(ctx, from, body)
	})
}

// serve decodes and handles a request. An error with a code travels in the response, any other as text.
func (m *Manager) serve(ctx context.Context, from transport.Peer, body []byte) (response, error) {
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return response{}, fmt.Errorf("decode request: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, min(req.Timeout, changeTimeout))
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	resp, err := m.handle(ctx, from, req)
	if c := codeOf(err); c != "" {
		return response{Code: c}, nil
	}
	return resp, err
}

func (m *Manager) handle(ctx context.Context, from transport.Peer, req request) (resp response, err error) {
	if req.Op == opInfo {
		resp.Info = m.self.info()
		_, resp.Info.ListsCaller = m.self.server(from.Node)
		if !resp.Info.HasState && from.Node != m.self.id {
			resp.Info.Peers = m.bootstrapper.seenPeers()
			if from.Cluster == "" {
				m.bootstrapper.sawPeer(from.Address)
			} else {
				m.bootstrapper.clusterCaller.Store(&from.Address)
			}
		}
		return resp, nil
	}
	for !m.self.started.Load() { // a restore may still change the identity
		if !sleepJittered(ctx, m.self.retryInterval()) {
			return resp, errTimeout
		}
	}
	switch {
	case req.Op == opReserve:
		return resp, m.bootstrapper.handleReserve(from, req)
	case from.Cluster != m.self.cluster() || !m.self.leading():
		return resp, errNoLeader
	}
	return m.handleAsLeader(ctx, from, req)
}

func (m *Manager) handleAsLeader(ctx context.Context, from transport.Peer, req request) (resp response, err error) {
	switch req.Op {
	case opMembers:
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
