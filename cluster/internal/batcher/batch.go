package batcher

import (
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxBatchWeight limits a batch, and with it the time to apply an entry. It is a number of ordinary requests; see
	// weightOf. A call is never split, which makes transactions atomic, so a batch can exceed the limit. See
	// callQueue.cut.
	maxBatchWeight = 2 * semaphore.MaxBatch

	// An ordinary request has a weight of 1. So have this many bytes of encoded requests.
	bytesPerWeight = 512
)

// weightOf estimates the most that a call can cost. size is the length of its encoding.
func weightOf(requests []semaphore.Request, size int) int {
	weight := len(requests)
	for _, request := range requests {
		weight += semaphore.TraitsOf(request).ExtraWork
	}
	return max(weight, size/bytesPerWeight)
}

// Batch is a group of calls that are sent together.
type Batch struct {
	// These fields do not change once the batch is outstanding.
	calls    []*Call
	first    uint64 // sequence number of the first request
	requests int    // in all calls
	weight   int    // of all calls
	clients  int    // how many of the calls are not internal
	created  time.Duration

	// These fields record its attempts.
	term   uint64 // the term in which it was last sent
	copies int    // how often it was sent, minus the copies that are known to have failed
}

// Created returns when the batch was cut from the queue.
func (bt *Batch) Created() time.Duration { return bt.created }

// Calls is an iterator over the calls, each with the sequence number of its first request. Use it only on a batch
// that Complete or CompleteBefore has returned. Until then, the batcher can abandon its calls at any time.
func (bt *Batch) Calls(yield func(first uint64, c *Call) bool) {
	first := bt.first
	for _, c := range bt.calls {
		next := first + uint64(len(c.requests)) // before yield, which may answer the call and so give it away
		if !yield(first, c) {
			return
		}
		first = next
	}
}

func (bt *Batch) add(c *Call) {
	bt.calls = append(bt.calls, c)
	bt.requests += len(c.requests)
	bt.weight += c.weight
	if !c.isInternal() {
		bt.clients++
	}
}

// fill adds calls from the front of a queue, until the weight of the batch would exceed limit. It returns the number
// of calls that it took.
func (bt *Batch) fill(queue []*Call, limit int) (taken int) {
	for taken < len(queue) && bt.weight+queue[taken].weight <= limit {
		bt.add(queue[taken])
		taken++
	}
	return taken
}

// encode returns the batch as it appears in a log entry.
func (bt *Batch) encode(process uint64, limits semaphore.Limits, now time.Duration) []byte {
	size := 0
	for _, c := range bt.calls {
		// Each call was encoded by its caller, outside the lock. Repeat that only if the result is out of date.
		if c.IsAbandoned() || now-c.encodedAt > maxEncodingAge {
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
