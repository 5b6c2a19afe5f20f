package load

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/tests/faults/internal/history"
)

const pollInterval = 60 * time.Millisecond

// Watcher polls one node for queues, counters and its Raft role. It is not safe for concurrent use.
type Watcher struct {
	*Caller
	Node       *testserver.Node
	Semaphores []Semaphore
	Resized    string // the key of the Resizer's semaphore
}

// Run polls until ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	defer w.Close()
	for i := 0; ctx.Err() == nil; i++ {
		status, err := w.Node.Raft()
		if err == nil && status.Role == "leader" {
			w.History.AddLeader(w.Node.Number, status.Term)
		}
		w.UseNode(w.Node.Number)
		s := w.Semaphores[i%len(w.Semaphores)]
		w.Do(history.Op{Kind: history.Waiters, Key: s.Key})
		if i%3 == 0 {
			w.UseNode(w.Node.Number)
			w.Do(history.Op{Kind: history.Info, Key: s.Key})
		}

		// The next resize would hide a wrong capacity, so read this one every time.
		w.UseNode(w.Node.Number)
		w.Do(history.Op{Kind: history.Info, Key: w.Resized})
		<-time.After(pollInterval)
	}
}
