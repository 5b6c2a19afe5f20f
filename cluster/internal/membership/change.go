package membership

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// changer changes the Raft configuration and transfers leadership. It runs on the leader and is safe
// for concurrent use. Its methods need a context with a deadline.
//
// Each change that affects the quorum polls the members first, instead of trusting the cached member list. A member
// that answered a second ago may be dead by now, and a configuration without a live quorum cannot commit the change
// that would undo it.
type changer struct {
	self   *localNode
	client client
	list   *memberList

	// lock is a mutex that supports cancellation. It is held until a change commits or its caller gives up.
	lock chan struct{}
	// pending delivers the result of the last change that was submitted to Raft. It is guarded by lock.
	// Invariant: every earlier change is complete.
	pending <-chan error
}

// locked runs f with the lock held, once Raft has completed the previous change, so f sees a committed
// configuration. It does not run f after ctx has ended.
func (c *changer) locked(ctx context.Context, f func() error) error {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return errBusy
	}

	// The previous holder may have given up while Raft was still working on its change.
	if c.pending != nil {
		select {
		case <-c.pending: //nolint:errcheck // only completion matters
		case <-ctx.Done():
		}
	}

	if ctx.Err() != nil {
		return errBusy
	}
	if !c.self.leading() {
		return errNoLeader
	}
	return f()
}

// commit submits a configuration change and waits for its result. The lock must be held.
func (c *changer) commit(ctx context.Context, submit func(timeout time.Duration) raft.IndexFuture) error {
	if ctx.Err() != nil {
		return errTimeout
	}
	deadline, _ := ctx.Deadline()
	timeout := max(time.Millisecond, time.Until(deadline)) // to Raft, 0 means no timeout
	c.pending = resultOf(submit(timeout))

	var err error
	select {
	case err = <-c.pending:
	case <-ctx.Done():
		return errUncertain
	}

	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return errBusy
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return errNoLeader
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return errUncertain // the entry may be in the log
	case c.self.raft.State() != raft.Leader:
		return errUncertain // for example, the leader has stepped down because its write failed
	}
	return err
}

// lookup returns the ID of the member with the given ID or label, or "" if there is none.
func (c *changer) lookup(name string) (string, error) {
	var ids []string
	for _, s := range c.self.servers() {
		if string(s.ID) == name {
			return name, nil
		}
		if r := c.list.get(string(s.ID)); r.ID != "" && r.Label == name {
			ids = append(ids, r.ID)
		}
	}
	switch len(ids) {
	case 0:
		return "", nil
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("several nodes have the label %q: %s", name, strings.Join(ids, ", "))
}

// lookupFresh is like lookup, but first polls the members unless name is an ID. Cached labels can be stale.
func (c *changer) lookupFresh(ctx context.Context, name string) (string, error) {
	if !c.self.isMember(name) {
		if _, err := c.list.poll(ctx); err != nil {
			return "", err
		}
	}
	return c.lookup(name)
}

// checkQuorum returns an error unless a majority of voters is available. live is the result of memberList.poll.
func checkQuorum(voters []string, live map[string]nodeInfo) error {
	available := 0
	for _, id := range voters {
		if live[id].available() {
			available++
		}
	}
	if available <= len(voters)/2 {
		return fmt.Errorf("only %d of %d voters would be available, which is not a quorum; the others are unreachable, starting, shutting down or cannot write to their disks",
			available, len(voters))
	}
	return nil
}
