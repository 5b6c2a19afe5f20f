package cluster

import (
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxBatchRequests and maxBatchBytes limit a batch. A call is never split, which makes transactions
	// atomic, so a batch can exceed the limits by one call.
	maxBatchRequests = 2 * semaphore.MaxBatch
	maxBatchBytes    = 256 << 10
)

// batch is a group of calls that are sent together.
type batch struct {
	// These fields do not change once the batch is outstanding.
	calls    []*call
	first    uint64          // sequence number of the first request
	requests int             // in all calls
	size     int             // bytes in the encoded calls when the batch was cut
	callers  forward.Callers // when the batch was cut
	created  time.Duration

	// These fields record its attempts.
	term   uint64 // the term in which it was last sent
	copies int    // how often it was sent, minus the copies that are known to have failed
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

// encode returns the batch as it appears in a log entry.
func (bt *batch) encode(process uint64, limits semaphore.Limits, now time.Duration) []byte {
	size := 0
	for _, c := range bt.calls {
		// Each call was encoded by its caller, outside the lock. Repeat that only if the result is out of date.
		if c.isAbandoned() || now-c.encodedAt > maxEncodingAge {
			c.encode(now)
		}
		size += len(c.encoded)
	}

	header := fsm.BatchHeader{Process: process, First: bt.first, Requests: bt.requests}
	data := fsm.AppendBatch(nil, header, limits, size)
	for _, c := range bt.calls {
		data = append(data, c.encoded...)
	}
	return data
}

// countCallers counts the client connections that are blocked on the calls. A connection has at most one call at a
// time.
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
