package cluster

import (
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
)

// batch is a group of calls that are sent together. Its sequence numbers and its calls never change.
type batch struct {
	first    uint64 // sequence number of the first request
	requests int
	size     int // of the encoded calls when the batch was cut
	calls    []*call
	callers  forward.Callers
	created  time.Duration
	term     uint64 // of the last leader that it was sent to
	copies   int    // how often it was sent and not rejected
}

// fill adds calls from the front of a queue, until the batch would exceed limit requests or maxBatchBytes. It
// always takes the first call, so that no queue can starve. It returns the number of calls that it took.
func (bt *batch) fill(queue []*call, limit int) (taken int) {
	for _, c := range queue {
		fits := bt.requests+len(c.requests) <= limit && bt.size+len(c.encoded) <= maxBatchBytes
		if taken > 0 && !fits {
			break
		}
		taken++
		bt.requests += len(c.requests)
		bt.size += len(c.encoded)
	}
	bt.calls = append(bt.calls, queue[:taken]...)
	return taken
}

// countCallers counts connections. Each has at most one call at a time.
func countCallers(calls []*call) (callers forward.Callers) {
	for _, c := range calls {
		if !c.hasCaller() {
			continue
		}
		callers.Connections++
		if c.blockingWait() > 0 {
			callers.Blocking++
		}
	}
	return callers
}
