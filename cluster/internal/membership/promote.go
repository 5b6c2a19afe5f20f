package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// catchUp decides when non-voters are ready to vote (Raft thesis 4.2.1). A non-voter keeps up in a round
// if it has applied what was committed in the round before. It is ready after two such rounds in a row.
type catchUp struct {
	commit uint64          // commit index in the previous round
	keptUp map[string]bool // non-voters that kept up in the previous round
}

// round takes the leader's commit index and the applied index of each reachable non-voter. It returns
// the IDs of those that are ready.
func (c *catchUp) round(commit uint64, applied map[string]uint64) (ready []string) {
	keptUp := make(map[string]bool)
	for id, index := range applied {
		keptUp[id] = c.commit > 0 && index >= c.commit // the first round has nothing to compare with
		if keptUp[id] && c.keptUp[id] {
			ready = append(ready, id)
		}
	}
	c.commit = commit
	c.keptUp = keptUp
	return ready
}

// promote makes a non-voter a voter. It does nothing unless the node and a quorum of the new
// configuration are available.
func (c *changer) promote(ctx context.Context, id string) error {
	return c.locked(ctx, func() error {
		s, member := c.self.server(id)
		if !member || s.Suffrage == raft.Voter {
			return nil
		}

		live, err := c.list.poll(ctx)
		if err != nil {
			return err
		}
		newVoters := append(c.self.voters(), id)
		hasQuorum := checkQuorum(newVoters, live) == nil
		if !hasQuorum || !live[id].available() {
			return nil // a later round tries again
		}

		err = c.commit(ctx, func(timeout time.Duration) raft.IndexFuture {
			return c.self.raft.AddVoter(s.ID, uniqueAddress(id, string(s.Address)), 0, timeout)
		})
		if err != nil {
			return fmt.Errorf("promote node %s: %w", id, err)
		}
		c.self.Logger.Info("node promoted to voter", "node", id, "address", string(s.Address))
		return nil
	})
}
