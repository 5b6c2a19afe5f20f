package cluster

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
)

// shouldRecover reports whether this start must recover the cluster. All nodes may share their settings, and nobody
// may remember to remove Config.RecoverSingle, so a value that does not apply is no error.
func (n *Node) shouldRecover() (bool, error) {
	id := n.store.Identity.Get()
	if id.Recovering {
		return true, nil // the node has already left its old cluster, so it must finish
	}
	if n.cfg.RecoverSingle == "" {
		return false, nil
	}

	point, err := n.store.RecoveryPoint()
	if err != nil {
		return false, err
	}
	if point != n.cfg.RecoverSingle {
		n.cfg.Logger.Warn("ignoring --recover-single, which is for another node or an earlier outage; remove it once the cluster is up",
			"value", n.cfg.RecoverSingle)
		return false, nil
	}

	// A recovery appends no entry, so the value still matches if the node restarts before it has elected itself.
	members, err := n.store.Configuration()
	if err != nil {
		return false, err
	}
	if onlyMember(members, raft.ServerID(id.ID)) && !id.Diverged {
		return false, nil
	}

	// The others may have returned since the operator looked, and a recovery would then split the cluster. Start as a
	// member instead. If they have a quorum, this node gets a new entry, which makes the value obsolete.
	address, found := n.membership.FindOtherMember()
	if found && id.Diverged {
		return false, fmt.Errorf("--recover-single: the member at %s is running: %w", address, storage.ErrDiverged)
	}
	if found {
		n.cfg.Logger.Error("ignoring --recover-single, because another member is running; to recover, empty its data directory and restart this node",
			"address", address)
	}
	return !found, nil
}

// recoverSingle makes this node the only member of a new cluster.
func (n *Node) recoverSingle(cfg *raft.Config, trans raft.Transport) error {
	members, err := n.store.Configuration()
	if err != nil {
		return err
	}

	// raft.RecoverCluster replays the log into a state machine, which must not be used afterwards. Build a throwaway
	// node to get one.
	scratch := &Node{cfg: n.cfg, id: n.id, store: n.store}
	scratch.buildRequestPath(n.membership)
	replay := recoveryFSM{stateMachine: scratch.stateMachine, log: n.store.Log}
	if err := n.store.Recover(cfg, replay, trans); err != nil {
		return fmt.Errorf("--recover-single: %w", err)
	}
	n.cfg.Logger.Warn("recovered as a one-node cluster; entries that only the other nodes had are lost, and those nodes need empty directories to rejoin",
		"cluster", n.store.Identity.Get().Cluster, "members_before", len(members.Servers))
	return nil
}

// recoveryFSM is the state machine for raft.RecoverCluster, which replays only commands. recoveryFSM also applies the
// configuration entries between them. Removing a node disconnects its waiters, so a replay without those entries
// could grant permits to different holders than the cluster did.
type recoveryFSM struct {
	*stateMachine
	log raft.LogStore
}

// Apply implements raft.FSM.
func (r recoveryFSM) Apply(l *raft.Log) any {
	for _, configuration := range r.configurationsBefore(l.Index) {
		r.applyConfiguration(configuration)
	}
	return r.stateMachine.Apply(l)
}

// Snapshot implements raft.FSM. raft.RecoverCluster calls it after the replay, for the first state of the new cluster.
func (r recoveryFSM) Snapshot() (raft.FSMSnapshot, error) {
	r.mu.Lock()
	r.state.SkipLostTokens(r.cfg.Clock.Wall().UnixMicro())
	r.mu.Unlock()

	return r.stateMachine.Snapshot()
}

// configurationsBefore returns the configurations between the previous command and index, oldest first.
func (r recoveryFSM) configurationsBefore(index uint64) []raft.Configuration {
	var found []raft.Configuration
	for i := index - 1; i > 0; i-- {
		var entry raft.Log
		if err := r.log.GetLog(i, &entry); err != nil {
			break // the log starts here
		}
		if entry.Type == raft.LogCommand {
			break
		}
		if entry.Type == raft.LogConfiguration {
			found = append(found, raft.DecodeConfiguration(entry.Data))
		}
	}
	slices.Reverse(found)
	return found
}

func onlyMember(members raft.Configuration, id raft.ServerID) bool {
	return len(members.Servers) == 1 && members.Servers[0].ID == id
}
