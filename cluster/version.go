package cluster

import (
	"slices"
	"time"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// fitToVersion returns the requests in a form that all nodes can execute. The only error is batcher.ErrNotApplied.
//
// Until the last node is upgraded, the requests lose their OnlyGroups, which an old node does not enforce either.
// Rejecting them would fail every renewal of the users concerned.
func (n *Node) fitToVersion(requests []semaphore.Request) ([]semaphore.Request, error) {
	if n.stateMachine.view.Load().version < fsm.VersionChained {
		requests = withoutChains(requests)
	}

	supported := func() bool { return n.stateMachine.view.Load().version >= fsm.VersionOnlyGroups }
	hasOnlyGroups := func(r semaphore.Request) bool { return semaphore.OnlyGroups(r) != "" }
	if supported() || !slices.ContainsFunc(requests, hasOnlyGroups) {
		return requests, nil
	}

	// A node that has just started sees the version of an old part of the log. Each restart would lift the restriction.
	deadline := n.cfg.Clock.Monotonic() + n.cfg.Hold
	for !n.stateMachine.view.Load().caughtUp {
		if n.cfg.Clock.Monotonic() >= deadline {
			return nil, batcher.ErrNotApplied
		}
		time.Sleep(backupPoll)
	}
	if supported() {
		return requests, nil
	}

	fitted := make([]semaphore.Request, len(requests))
	for i, r := range requests {
		fitted[i] = semaphore.WithOnlyGroups(r, "")
	}
	return fitted, nil
}

// withoutChains clears SetGroup.Chained. That only makes the guard stricter, so an outdated version does no harm.
func withoutChains(requests []semaphore.Request) []semaphore.Request {
	fitted := slices.Clone(requests)
	for i, r := range requests {
		if change, ok := r.(semaphore.SetGroup); ok {
			change.Chained = false
			fitted[i] = change
		}
	}
	return fitted
}
