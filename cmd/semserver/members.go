package main

import (
	"context"

	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

// members is the engine as SEM.NODE and CLUSTER show it, and as SEM.NODE takes care of it.
type members struct{ *cluster.Node }

// List implements server.Members.
func (m members) List() ([]server.Member, error) {
	all := m.Members()
	listed := make([]server.Member, len(all))
	for i, one := range all {
		listed[i] = server.Member(one)
	}
	return listed, nil
}

// Topology implements server.Members.
func (m members) Topology() server.Topology {
	all, err := m.List()
	if err != nil {
		return server.Topology{} // no leader is known
	}
	return server.Topology{Nodes: all, Term: m.Term()}
}

// Snapshot implements server.ClusterAdmin.
func (m members) Snapshot(ctx context.Context) (string, error) { return m.SnapshotFile(ctx) }

// nobody stands for the nodes in Redis mode, where there are none: servers know nothing of each other but
// what is in Redis.
type nobody struct{}

var errNobody = semaphore.Errorf(semaphore.CodeInvalid,
	"this server runs in Redis mode: its semaphores are in a Redis, and it has no nodes to list, add, remove or hand over to, and no snapshots")

// List implements server.Members.
func (nobody) List() ([]server.Member, error) { return nil, errNobody }

// Topology implements server.Members.
func (nobody) Topology() server.Topology { return server.Topology{} }

// Add implements server.ClusterAdmin.
func (nobody) Add(context.Context, string) (string, error) { return "", errNobody }

// Remove implements server.ClusterAdmin.
func (nobody) Remove(context.Context, string) (bool, error) { return false, errNobody }

// Transfer implements server.ClusterAdmin.
func (nobody) Transfer(context.Context, string) error { return errNobody }

// Snapshot implements server.ClusterAdmin.
func (nobody) Snapshot(context.Context) (string, error) { return "", errNobody }
