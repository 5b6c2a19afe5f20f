package membership

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/semaphore"
)

// Add adds the empty node at a peer address and returns its ID. The node becomes a voter once it has
// caught up.
//
// Add, Remove and Transfer work on any member and wait for the change for at most
// Config.Hold plus one second. A [*semaphore.Error] with CodeDown means that nothing changed, and one
// with CodeUncertain that the change may still take effect. Any other error is a rejection. They are
// safe to repeat, except for Transfer without a name and Remove by a label that a new node has reused.
func (m *Manager) Add(ctx context.Context, address string) (string, error) {
	id, err := m.admin(ctx, request{Op: opAdd, Target: address})
	if err == nil {
		m.list.refresh(m.ctx) // so that Members describes the new node right away
	}
	return id, err
}

// Remove removes the member with the given ID or unambiguous label, and reports whether it existed. It
// rejects a removal that would leave no reachable quorum. A leader transfers leadership before it is removed.
func (m *Manager) Remove(ctx context.Context, name string) (bool, error) {
	known, _ := m.changer.lookup(name) // a retry does not find a member that a lost leader has removed
	id, err := m.admin(ctx, request{Op: opRemove, Target: name})
	return err == nil && (id != "" || known != "" && !m.IsMember(known)), err
}

// Transfer transfers leadership to the voter with the given ID or label, or to the most up-to-date one
// if name is empty. It returns once that node leads.
func (m *Manager) Transfer(ctx context.Context, name string) error {
	_, err := m.admin(ctx, request{Op: opTransfer, Target: name})
	return err
}

// HandOver prepares this node to stop: no member transfers leadership to it from now on. If the node
// leads, HandOver transfers leadership to the voter with the given ID, or to the most up-to-date one if id
// is empty. It retries until ctx ends, and returns [ErrNoTarget] if no such voter is available.
func (m *Manager) HandOver(ctx context.Context, id string) error {
	m.self.draining.Store(true)
	if m.self.raft.State() != raft.Leader {
		return nil
	}
	return m.changer.transferTo(ctx, id)
}

// admin runs an operator's request and translates the error for clients.
func (m *Manager) admin(ctx context.Context, req request) (id string, err error) {
	if m.self.Network == nil {
		return "", errStandalone
	}
	// A leader elected at the last moment may still have to probe a dead member.
	ctx, cancel := context.WithTimeout(ctx, m.self.Hold+probeTimeout)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	switch id, err = m.runOnLeader(ctx, req); {
	case codeOf(err) == errUncertain:
		err = semaphore.Errorf(semaphore.CodeUncertain, "outcome unknown; check SEM.NODE LIST, and repeat the command if nothing has changed")
	case temporary(err):
		err = semaphore.Errorf(semaphore.CodeDown, "%v; nothing was changed, so you can retry", codeOf(err))
	}
	return id, err
}

// runOnLeader runs req on the leader, which may be this node, and retries across leader changes. After
// an uncertain attempt, the result is either success or errUncertain.
func (m *Manager) runOnLeader(ctx context.Context, req request) (id string, err error) {
	idempotent := req.Op != opTransfer || req.Target != ""
	failure := errTimeout
	for ctx.Err() == nil {
		var resp response
		if m.self.leading() {
			resp, err = m.handleAsLeader(ctx, m.Introduce(), req)
		} else {
			resp, err = m.client.callLeader(ctx, m.list.findLeader(ctx), req, changeTimeout)
		}
		c := codeOf(err)
		retry := c == errNoLeader || c == errUncertain && idempotent
		switch {
		case err == nil:
			return resp.ID, nil
		case !retry && failure == errUncertain:
			return "", failure
		case !retry:
			return "", err
		case failure != errUncertain:
			failure = c
		}
		sleepJittered(ctx, 2*m.self.retryInterval())
	}
	return "", failure
}
