package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/semserver/semserver/semaphore"
)

// trio is a cluster of three nodes, of which the second answers. Two have the same label.
type trio struct {
	mu    sync.Mutex // guards what follows
	nodes []Member
	term  uint64
	fault error         // of every call but Topology
	hold  chan struct{} // unless nil, calls of ClusterAdmin return when it is closed, or their context ends
	ended int           // calls of ClusterAdmin whose context has ended
}

func newTrio() *trio {
	return &trio{term: 7, nodes: []Member{
		{ID: "cccccccccccccccc", Label: "twin", Address: "10.0.0.3:7361", ClientAddress: "node3.example:7360", Role: RoleUnreachable, Applied: -1},
		{ID: "bbbbbbbbbbbbbbbb", Label: "b", Address: "10.0.0.2:7361", ClientAddress: "10.0.0.2:7360", Role: RoleFollower, Voter: true, Self: true, Applied: 40},
		{ID: "dddddddddddddddd", Label: "twin", Address: "[2001:db8::1]:7361", ClientAddress: "[2001:db8::1]:7360", Role: RoleLeader, Voter: true, Applied: 41},
	}}
}

// change changes the nodes.
func (t *trio) change(f func(*trio)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(t)
}

func (t *trio) List() ([]Member, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.nodes), t.fault
}

func (t *trio) Topology() Topology {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Topology{slices.Clone(t.nodes), t.term}
}

// called waits as long as it is told to, and returns the fault.
func (t *trio) called(ctx context.Context) error {
	t.mu.Lock()
	hold, fault := t.hold, t.fault
	t.mu.Unlock()
	if hold == nil {
		return fault
	}
	select {
	case <-hold:
		return fault
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended++
	return ctx.Err()
}

func (t *trio) Add(ctx context.Context, address string) (string, error) {
	if err := t.called(ctx); err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	id := fmt.Sprintf("%016d", len(t.nodes))
	t.nodes = append(t.nodes, Member{ID: id, Address: address, Role: RoleFollower, Applied: -1})
	return id, nil
}

func (t *trio) Remove(ctx context.Context, id string) (bool, error) {
	if err := t.called(ctx); err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.nodes)
	t.nodes = slices.DeleteFunc(t.nodes, func(m Member) bool { return m.ID == id })
	return len(t.nodes) < before, nil
}

func (t *trio) Transfer(ctx context.Context, id string) error {
	if err := t.called(ctx); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.IndexFunc(t.nodes, func(m Member) bool { return m.ID == id || id == "" && m.Role == RoleFollower })
	if at < 0 {
		return errors.New("no such member: " + id)
	}
	if t.nodes[at].Role == RoleUnreachable {
		return semaphore.Errorf(semaphore.CodeDown, "%s cannot be reached", id)
	}
	for i := range t.nodes {
		if t.nodes[i].Role == RoleLeader {
			t.nodes[i].Role = RoleFollower
		}
	}
	t.nodes[at].Role = RoleLeader
	t.term++
	return nil
}

func (t *trio) Snapshot(ctx context.Context) (string, error) {
	return "/data/snapshots/1/state.bin", t.called(ctx)
}
