package cluster

import (
	"slices"
	"time"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// oldestPeerVersion is the version of the oldest build that can run beside this one. Stored data may be older.
const oldestPeerVersion = fsm.VersionChained

var errNeedsUpgrade = semaphore.Errorf(semaphore.CodeInvalid,
	"RESET of a capacity needs version %d of the cluster's data, which begins when the last node is upgraded; see semctl node list",
	fsm.VersionReset)

// fitToVersion returns the requests in a form that all nodes can execute. The only error is batcher.ErrNotApplied. If a request
// has no such form, a Noop replaces it, and rejected has its index.
func (n *Node) fitToVersion(requests []semaphore.Request) (fitted []semaphore.Request, rejected []int, err error) {
	if n.stateMachine.view.Load().version >= fsm.NewestVersion {
		return requests, nil, nil
	}
	isTooNew := func(r semaphore.Request) bool {
		return versionFor(r) > max(oldestPeerVersion, n.stateMachine.view.Load().version)
	}
	if !slices.ContainsFunc(requests, isTooNew) {
		return requests, nil, nil
	}

	// A node that has just started sees the version of an old part of the log. Each restart would withdraw a feature.
	deadline := n.cfg.Clock.Monotonic() + n.cfg.Hold
	for !n.stateMachine.view.Load().caughtUp {
		if n.cfg.Clock.Monotonic() >= deadline {
			return nil, nil, batcher.ErrNotApplied
		}
		time.Sleep(backupPoll)
	}

	fitted = slices.Clone(requests)
	for i, r := range requests {
		switch {
		case !isTooNew(r):
		case isReset(r):
			fitted[i] = fsm.Noop{}
			rejected = append(rejected, i)
		default:
			fitted[i] = semaphore.WithoutTemplate(r)
		}
	}
	return fitted, rejected, nil
}

// versionFor returns the first version that can execute a request as it is, but at least oldestPeerVersion.
func versionFor(r semaphore.Request) int {
	if isReset(r) || semaphore.TraitsOf(r).Template != nil {
		return fsm.VersionReset
	}
	return oldestPeerVersion
}

func isReset(r semaphore.Request) bool {
	resize, ok := r.(semaphore.Resize)
	return ok && resize.Reset
}
