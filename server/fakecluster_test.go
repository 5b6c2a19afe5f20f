package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// fakeCluster has three nodes. The second is the local one, and the other two share a label.
type fakeCluster struct {
	mu    sync.Mutex // guards the fields below
	nodes []Member
	err   error         // returned by every method except List
	hold  chan struct{} // if set, ClusterAdmin calls block until it is closed
	ended int           // number of canceled calls
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{nodes: []Member{
		{ID: "cccccccccccccccc", Label: "twin", Address: "10.0.0.3:7361", Role: "unreachable", Applied: -1, Lag: -1},
		{ID: "bbbbbbbbbbbbbbbb", Label: "b", Address: "10.0.0.2:7361", Role: "follower", Voter: true, Self: true, Applied: 40,
			Reachable: true, Version: "1.2", Uptime: time.Minute, Lag: 1},
		{ID: "dddddddddddddddd", Label: "twin", Address: "[2001:db8::1]:7361", Role: "leader", Voter: true, Applied: 41,
			Reachable: true, Version: "1.3", Uptime: time.Second},
	}}
}

func startInCluster(t *testing.T, change ...func(*Config)) (*testServer, *fakeCluster) {
	t.Helper()
	n := newFakeCluster()
	r := start(t, append(change, func(c *Config) { c.ClusterAdmin = n })...)
	return r, n
}

func (t *fakeCluster) change(f func(*fakeCluster)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(t)
}

func (t *fakeCluster) List() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.nodes)
}

func (t *fakeCluster) block(ctx context.Context) error {
	t.mu.Lock()
	hold, err := t.hold, t.err
	t.mu.Unlock()
	if hold == nil {
		return err
	}
	select {
	case <-hold:
		return err
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended++
	return ctx.Err()
}

func (t *fakeCluster) Add(ctx context.Context, address string) (string, error) {
	if err := t.block(ctx); err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	id := fmt.Sprintf("%016d", len(t.nodes))
	t.nodes = append(t.nodes, Member{ID: id, Address: address, Role: "follower", Applied: -1})
	return id, nil
}

func (t *fakeCluster) Remove(ctx context.Context, id string) (bool, error) {
	if err := t.block(ctx); err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.nodes)
	t.nodes = slices.DeleteFunc(t.nodes, func(m Member) bool { return m.ID == id })
	return len(t.nodes) < before, nil
}

func (t *fakeCluster) Transfer(ctx context.Context, id string) error {
	if err := t.block(ctx); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.IndexFunc(t.nodes, func(m Member) bool { return m.ID == id || id == "" && m.Role == "follower" })
	if at < 0 {
		return errors.New("no such member: " + id)
	}
	if t.nodes[at].Role == "unreachable" {
		return semaphore.Errorf(semaphore.CodeDown, "%s cannot be reached", id)
	}
	for i := range t.nodes {
		if t.nodes[i].Role == "leader" {
			t.nodes[i].Role = "follower"
		}
	}
	t.nodes[at].Role = "leader"
	return nil
}

func (t *fakeCluster) Snapshot(ctx context.Context) error {
	return t.block(ctx)
}
