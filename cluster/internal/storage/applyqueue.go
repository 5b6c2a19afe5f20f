package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxApplyQueueBytes is the size of the apply queue above which a follower stores no more entries.
	maxApplyQueueBytes = 16 << 20
	// applyQueuePoll is how often a follower that waits for its state machine checks again.
	applyQueuePoll = time.Millisecond
)

// applyQueue limits the bytes of the committed entries that wait in memory for the state machine. hashicorp/raft limits
// only their number, to several thousand, and one entry can have megabytes. So a follower that stores entries faster
// than it applies them could run out of memory. A leader needs no such limit, because it has only two entries in flight.
//
// The zero value is an empty queue. It is safe for concurrent use.
type applyQueue struct {
	raft atomic.Pointer[Raft] // nil: there is no limit

	mu sync.Mutex
	// entries are those that were stored but have not reached the state machine, in the order of the log. Only those up
	// to Raft.AppliedIndex are in Raft's queue. The others are not committed yet.
	entries []entrySize
}

type entrySize struct {
	index uint64
	bytes int
}

// waitForRoom blocks while this node is a follower whose queue is too large. It cannot deadlock, because the state machine
// empties the queue without the help of Raft's main goroutine, and a shutdown ends the role.
func (q *applyQueue) waitForRoom() {
	started := q.raft.Load()
	if started == nil {
		return
	}
	r := *started
	for r.State() == raft.Follower && q.bytesUpTo(r.AppliedIndex()) > maxApplyQueueBytes {
		time.Sleep(applyQueuePoll)
	}
}

func (q *applyQueue) bytesUpTo(index uint64) (bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.entries {
		if e.index > index {
			break
		}
		bytes += e.bytes
	}
	return bytes
}

// add records entries that were stored.
func (q *applyQueue) add(entries []*raft.Log) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range entries {
		if e.Type == raft.LogCommand { // some other types never reach the state machine
			q.entries = append(q.entries, entrySize{index: e.Index, bytes: len(e.Data)})
		}
	}
}

// removeUpTo forgets the entries that have reached the state machine.
func (q *applyQueue) removeUpTo(index uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = slices.DeleteFunc(q.entries, func(e entrySize) bool { return e.index <= index })
}

// removeFrom forgets the entries that were deleted from the end of the log.
func (q *applyQueue) removeFrom(index uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = slices.DeleteFunc(q.entries, func(e entrySize) bool { return e.index >= index })
}
