package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
)

// openStorage opens the data directory.
func openStorage(cfg Config) (*storage.Store, error) {
	return storage.Open(storage.Options{
		Dir:           cfg.DataDir,
		Recover:       cfg.RecoverSingle,
		Fatal:         cfg.Fatal,
		Logger:        cfg.Logger,
		LibraryLogger: raftLogger(cfg.Logger),
		WrapLog:       cfg.wrapLog,
	})
}

// prepareStorage recovers or bootstraps the directory as configured, before Raft starts.
func (n *Node) prepareStorage(cfg *raft.Config, trans raft.Transport) error {
	hasState, err := n.store.HasState()
	if err != nil {
		return err
	}
	recovering, err := n.shouldRecover()
	if err != nil {
		return err
	}

	switch {
	case recovering:
		err = n.recoverSingle(cfg, trans)
	case !hasState && n.cfg.hasPeers():
		return nil // the node will bootstrap with its peers or join them
	case !hasState:
		err = n.store.Bootstrap(cfg, trans)
	case !n.cfg.hasPeers():
		err = n.checkOnlyMember(cfg.LocalID)
	}
	if err != nil || !n.cfg.hasPeers() {
		return err
	}

	// The node now has state, so it is a member.
	return n.store.Identity.Set(func(id *storage.Identity) {
		if id.Cluster == "" { // a cluster gets its ID when it first listens for peers
			id.Cluster = storage.NewID()
		}
		id.Founder = nil
	})
}

// checkOnlyMember verifies that a node without peers can elect itself.
func (n *Node) checkOnlyMember(self raft.ServerID) error {
	members, err := n.store.Configuration()
	if err != nil {
		return err
	}
	if len(members.Servers) > 1 {
		point, err := n.store.RecoveryPoint()
		if err != nil {
			return err
		}
		return fmt.Errorf("%s belongs to a cluster of %d nodes; start it with --peer-listen, or with --recover-single=%s if the others are permanently lost",
			n.cfg.DataDir, len(members.Servers), point)
	}
	if !onlyMember(members, self) {
		return fmt.Errorf("the log in %s belongs to a cluster without this node (%s)", n.cfg.DataDir, self)
	}
	return nil
}
