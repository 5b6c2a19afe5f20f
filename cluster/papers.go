package cluster

import (
	"errors"
	"fmt"

	"github.com/semserver/semserver/cluster/storage"
)

// papers adds one rule to the identity store: once a peer of the cluster has been admitted, the
// cluster ID is fixed until the process ends.
type papers struct {
	ID     string
	store  *storage.IdentityStore
	spoken bool // accessed only within store.Update
}

func newPapers(dir string, id storage.Identity) *papers {
	return &papers{ID: id.ID, store: storage.NewIdentityStore(dir, id)}
}

func (p *papers) read() storage.Identity { return p.store.Get() }

func (p *papers) change(by func(*storage.Identity) error) error {
	return p.store.Update(func(id *storage.Identity) error {
		was := id.Cluster
		if err := by(id); err != nil {
			return err
		}
		if p.spoken && id.Cluster != was {
			return fmt.Errorf("the node has begun to take part in cluster %s: restart it to let it leave", was)
		}
		return nil
	})
}

// speak admits a peer of this node's cluster and fixes the cluster ID.
func (p *papers) speak(cluster string) error {
	return p.store.Update(func(id *storage.Identity) error {
		switch {
		case id.Removed:
			return storage.ErrRemoved
		case id.Cluster == "":
			return errors.New("this node belongs to no cluster yet")
		case id.Cluster != cluster:
			return fmt.Errorf("this node belongs to cluster %s, not to %q", id.Cluster, cluster)
		}
		p.spoken = true
		return nil
	})
}
