package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/fsm"
)

// SnapshotFile takes a snapshot and returns the path of a file that Config.Restore accepts. The node
// keeps only its last two snapshots, so copy the file to keep it. If a membership or leader change
// prevents the snapshot, the error is a *semaphore.Error with CodeDown.
func (n *Node) SnapshotFile(ctx context.Context) (string, error) {
	if err := n.Snapshot(ctx); err != nil {
		return "", err
	}
	return n.store.SnapshotFile()
}

// checkBackup verifies that a file holds a valid snapshot.
func checkBackup(path string, log *slog.Logger) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer file.Close()                                                    //nolint:errcheck // read only
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() { // a pipe cannot be read twice
		return fmt.Errorf("restore %s: not a regular file", path)
	}
	state, err := fsm.Restore(file)
	if err != nil {
		return fmt.Errorf("restore %s: %w", path, err)
	}
	log.Info("backup verified", "file", path, "semaphores", state.Stats().Semaphores, "holders", state.Stats().Holders)
	return nil
}

// restore implements Config.Restore.
func (n *Node) restore(trans raft.Transport) error {
	file, err := os.Open(n.cfg.Restore)
	if err == nil {
		err = errors.Join(n.store.Restore(file, trans), file.Close())
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	n.cfg.Logger.Info("state restored", "file", n.cfg.Restore)
	return nil
}

// recoverSingle implements Config.RecoverSingle.
func (n *Node) recoverSingle(cfg *raft.Config, trans raft.Transport) error {
	members, err := n.store.Configuration()
	if err != nil {
		return err
	}
	id := n.store.Identity.Get()
	if onlyMember(members, cfg.LocalID) && !id.Recovering {
		n.cfg.Logger.Info("nothing to recover: this node is already the only member")
		return nil
	}
	if id.Recovered && !id.Recovering {
		return errors.New("other nodes have joined since the last recovery, and another one would split the cluster; start without --recover-single")
	}
	scratch := &Node{cfg: n.cfg, id: n.id, store: n.store} // Raft leaves the state machine unusable
	scratch.assemble(n.membership)
	if err := n.store.Recover(cfg, recoveryFSM{scratch.stateMachine, n.store.Log}, trans); err != nil {
		return fmt.Errorf("--recover-single: %w", err)
	}
	n.cfg.Logger.Warn("recovered as a one-node cluster; entries that only the other nodes had are lost, and those nodes need empty directories to rejoin",
		"cluster", n.store.Identity.Get().Cluster, "members_before", len(members.Servers))
	return nil
}

// recoveryFSM adds the configuration entries that raft.RecoverCluster skips. Removing a node disconnects its
// waiters, so a replay without them could grant permits to other holders than before.
type recoveryFSM struct {
	*stateMachine
	log raft.LogStore
}

// Apply implements raft.FSM.
func (r recoveryFSM) Apply(l *raft.Log) any {
	r.applySkipped(l.Index - 1)
	return r.stateMachine.Apply(l)
}

// applySkipped applies the configurations between the previous command and index, in order.
func (r recoveryFSM) applySkipped(index uint64) {
	var entry raft.Log
	if r.log.GetLog(index, &entry) != nil || entry.Type == raft.LogCommand {
		return
	}
	r.applySkipped(index - 1)
	if entry.Type == raft.LogConfiguration {
		r.applyConfiguration(raft.DecodeConfiguration(entry.Data))
	}
}

func onlyMember(members raft.Configuration, id raft.ServerID) bool {
	return len(members.Servers) == 1 && members.Servers[0].ID == id
}
