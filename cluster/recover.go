package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// recoverSingle implements Config.RecoverSingle.
func (n *Node) recoverSingle(cfg *raft.Config, trans raft.Transport) error {
	members, err := n.store.Configuration()
	if err != nil {
		return err
	}

	// --recover-single may be left over from an earlier start, so check that a recovery is needed. Skip the checks if
	// the last recovery was interrupted, because it must be finished.
	id := n.store.Identity.Get()
	if !id.Recovering {
		if onlyMember(members, cfg.LocalID) {
			n.cfg.Logger.Info("nothing to recover: this node is already the only member")
			return nil
		}
		if id.Recovered {
			return errors.New("other nodes have joined since the last recovery, and another one would split the cluster; start without --recover-single")
		}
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
