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
	if err != nil {
		return "", err
	}
	m.list.refresh(m.ctx) // so that Members shows the new node's details right away
	return id, nil
}

// Remove removes the member with the given ID or unambiguous label, and reports whether it existed. It
// rejects a removal that would leave no reachable quorum. A leader transfers leadership before it is removed.
func (m *Manager) Remove(ctx context.Context, name string) (bool, error) {
	idBefore, _ := m.changer.lookup(name) // ignore the error: if the name is ambiguous, the leader says so
	id, err := m.admin(ctx, request{Op: opRemove, Target: name})
	if err != nil {
		return false, err
	}
	if id != "" {
		return true, nil
	}

	// The leader found no such member. But an earlier attempt, whose leader was lost, may have removed it.
	return idBefore != "" && !m.IsMember(idBefore), nil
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
	if m.self.standalone() {
		return "", errStandalone
	}

	// Allow probeTimeout on top of Hold. If a leader is elected just before Hold ends, it still has to poll the
	// members, and a dead member takes that long to time out.
	ctx, cancel := context.WithTimeout(ctx, m.self.Hold+probeTimeout)
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel)
	defer stop()

	id, err = m.runOnLeader(ctx, req)
	if codeOf(err) == errUncertain {
		return "", semaphore.Errorf(semaphore.CodeUncertain, "outcome unknown; check SEM.NODE LIST, and repeat the command if nothing has changed")
	}
	if temporary(err) {
		return "", semaphore.Errorf(semaphore.CodeDown, "%v; nothing was changed, so you can retry", codeOf(err))
	}
	return id, err
}

// runOnLeader runs req on the leader, which may be this node, and retries across leader changes. After
// an uncertain attempt, the result is either success or errUncertain.
func (m *Manager) runOnLeader(ctx context.Context, req request) (id string, err error) {
	// Repeating a transfer to any voter would move leadership a second time.
	idempotent := req.Op != opTransfer || req.Target != ""

	uncertain := false       // an attempt may have taken effect
	timeoutErr := errTimeout // returned if ctx ends and no attempt was uncertain
	for ctx.Err() == nil {
		resp, err := m.tryOnLeader(ctx, req)
		switch {
		case err == nil:
			return resp.ID, nil
		case codeOf(err) == errNoLeader:
			timeoutErr = errNoLeader
		case codeOf(err) == errUncertain && idempotent:
			uncertain = true
		case uncertain:
			return "", errUncertain // the rejection may be a consequence of the earlier attempt
		default:
			return "", err
		}
		sleepJittered(ctx, 2*m.self.retryInterval())
	}

	if uncertain {
		return "", errUncertain
	}
	return "", timeoutErr
}

// tryOnLeader makes one attempt to run req on the leader.
func (m *Manager) tryOnLeader(ctx context.Context, req request) (response, error) {
	if m.self.leading() {
		return m.handleAsLeader(ctx, m.Introduce(), req)
	}
	leader := m.list.findLeader(ctx)
	return m.client.callLeader(ctx, leader, req, changeTimeout)
}
