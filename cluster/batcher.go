package cluster

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxBatchRequests and maxBatchBytes limit a batch. A call is never split, which makes transactions
	// atomic, so a larger call is a batch of its own.
	maxBatchRequests = 2 * semaphore.MaxBatch
	maxBatchBytes    = 256 << 10
	// maxInFlight limits the entries in flight, or a follower's batches. The second keeps the disk busy while
	// the first is applied. More would only make batches smaller.
	maxInFlight = 2
	// fullBatch is the number of requests that justifies a second entry in flight. Fewer are served as fast,
	// and more cheaply, if they wait for the first entry.
	fullBatch = 128
	// batchHeaderSize estimates the size of a batch without its requests.
	batchHeaderSize = 64
)

var errReplyCount = errors.New("wrong number of replies to a batch")

// batcher groups calls into batches (group commit), and keeps each batch until its replies are known. It is
// safe for concurrent use.
//
// It is the client side of a client session (Raft thesis 6.3; see fsm.Session). Requests are numbered without
// gaps, and the state machine applies only the next number. After a leader change or a broken connection the
// batcher simply resends all outstanding batches in order.
//
// On the leader the proposer takes the batches, on a follower the forward.Client.
type batcher struct {
	process uint64
	limits  semaphore.Limits
	now     func() time.Duration

	mu          sync.Mutex
	calls       []*call  // of clients, and not in a batch yet; oldest first. Each has a caller.
	internal    []*call  // likewise, of the node itself. Each has one request.
	queued      int      // requests in calls and internal
	next        uint64   // sequence number of the next batch
	outstanding []*batch // without replies, oldest first
	sent        int      // how many of those were sent to the current leader
	term        uint64   // of the current leader
	appliedTerm uint64   // of the last applied entry
	delay       commitDelay
	closed      bool

	// On the leader:
	leading   bool
	entries   int             // in flight, with or without a batch of this node
	forwarded forward.Backlog // of followers, for the next entry
}

func newBatcher(process uint64, limits semaphore.Limits, now func() time.Duration) *batcher {
	return &batcher{process: process, limits: limits, now: now, next: 1}
}

// add queues a call, and reports whether a batch can be sent now. After close it fails the call.
func (b *batcher) add(c *call) (ready bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		c.abandon(semaphore.ErrShutdown)
		return false
	}
	if c.hasCaller() {
		b.calls = append(b.calls, c)
	} else {
		b.internal = append(b.internal, c)
	}
	b.queued += len(c.requests)
	return b.hasRoom() && b.remainingDelay(c.started) == 0
}

func (b *batcher) inFlight() int { return max(b.entries, b.sent) }

// pending returns the number of requests that wait for the next entry.
func (b *batcher) pending() int { return b.queued + b.forwarded.Requests }

// pendingConnections returns the number of client connections that wait for the next entry.
func (b *batcher) pendingConnections() int { return len(b.calls) + b.forwarded.Connections }

func (b *batcher) hasRoom() bool {
	return b.inFlight() == 0 || b.inFlight() < maxInFlight && b.pending() >= fullBatch
}

func (b *batcher) remainingDelay(now time.Duration) time.Duration {
	if b.inFlight() > 0 || b.pending() >= fullBatch {
		return 0
	}
	return b.delay.remaining(b.pendingConnections(), now)
}

// Attach implements forward.Batches. The proposer calls it too.
func (b *batcher) Attach(term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term >= b.term {
		b.term, b.sent = term, 0
		b.leading = false
		b.entries = 0
		b.forwarded = forward.Backlog{}
	}
}

// Take implements forward.Batches.
func (b *batcher) Take(term uint64) (data []byte, callers forward.Callers, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term != b.term {
		return nil, callers, 0
	}
	next, _ := b.take(false)
	if next.batch != nil {
		callers = next.batch.callers
	}
	return next.data, callers, next.delay
}

// outgoing is the next batch to send, if there is one, or the commit delay that holds it back.
type outgoing struct {
	batch *batch
	data  []byte
	delay time.Duration
}

// takeEntry reports whether the leader should propose an entry now, and returns this node's part of it. The
// entry also carries the forwarded requests. An urgent entry is not delayed and may be empty.
func (b *batcher) takeEntry(term uint64, forwarded forward.Backlog, urgent bool) (outgoing, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term != b.term {
		return outgoing{}, false
	}
	b.leading, b.forwarded = true, forwarded
	next, ok := b.take(urgent)
	if ok {
		b.entries++
		b.forwarded = forward.Backlog{}
	}
	return next, ok
}

func (b *batcher) take(urgent bool) (outgoing, bool) {
	now := b.now()
	if b.sent == len(b.outstanding) { // nothing to resend
		delay := b.remainingDelay(now)
		if !b.hasRoom() || !urgent && (b.pending() == 0 || delay > 0) {
			return outgoing{delay: delay}, false
		}
		b.delay.sent(b.pendingConnections(), now)
		if b.queued == 0 {
			return outgoing{}, true
		}
		b.outstanding = append(b.outstanding, b.cut(now))
	}
	next := b.outstanding[b.sent]
	b.sent++
	next.term = b.term
	next.copies++
	return outgoing{batch: next, data: b.encode(next, now)}, true
}

// cut makes a batch of the oldest calls. If nothing is in flight and the calls fill two entries, it takes
// half of them, so that one entry is flushed while the other is applied.
func (b *batcher) cut(now time.Duration) *batch {
	limit := maxBatchRequests
	if b.inFlight() == 0 && b.queued >= 2*fullBatch {
		limit = min(limit, b.queued/2)
	}
	next := &batch{first: b.next, created: now}

	// Internal calls go first, so that a client sees their effect unless there is a backlog. They leave up to
	// half of the batch to clients, because one disconnect can add 100,000 of them.
	forClients := min(b.queued-len(b.internal), limit/2)
	taken := next.fill(b.internal, limit-forClients)
	clear(b.internal[:taken])
	b.internal = b.internal[taken:] // moving the rest to the front would take quadratic time

	taken = next.fill(b.calls, limit)
	b.calls = slices.Delete(b.calls, 0, taken)

	next.callers = countCallers(next.calls)
	b.queued -= next.requests
	b.next += uint64(next.requests)
	return next
}

func (b *batcher) encode(bt *batch, now time.Duration) []byte {
	size := 0
	for _, c := range bt.calls {
		if now-c.encodedAt > maxEncodingAge || c.err != nil {
			c.encode(now)
		}
		size += len(c.encoded)
	}
	header := fsm.BatchHeader{Process: b.process, First: bt.first, Requests: bt.requests}
	data := fsm.AppendBatch(make([]byte, 0, batchHeaderSize+size), header, b.limits, size)
	for _, c := range bt.calls {
		data = append(data, c.encoded...)
	}
	return data
}

// resend marks all outstanding batches as unsent, because the state machine has found a gap.
func (b *batcher) resend() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent = 0
}

// rejected records that one copy of a batch will never be applied.
func (b *batcher) rejected(bt *batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	bt.copies--
}

// entryApplied records an applied entry. On the leader, results has the batches of all nodes, and forwardedSenders
// is the number of the followers' connections that can now send again.
func (b *batcher) entryApplied(term uint64, results []fsm.BatchResult, forwardedSenders int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.appliedTerm = term
	if term != b.term || b.entries == 0 {
		return
	}
	b.entries--

	requests := 0
	senders := forwardedSenders
	for _, result := range results {
		requests += len(result.Replies)
		if i := b.indexOf(result); i >= 0 && result.Process == b.process {
			senders += b.outstanding[i].callers.Senders(result)
		}
	}
	b.answered(requests, senders)
}

// answered starts the commit delay. A full batch needs none, because it already spreads the cost of its entry.
func (b *batcher) answered(requests, senders int) {
	if senders > 0 && requests < fullBatch {
		b.delay.answered(senders, b.pendingConnections(), b.now())
	}
}

// indexOf returns the index of the outstanding batch that has these replies, or -1.
func (b *batcher) indexOf(result fsm.BatchResult) int {
	return slices.IndexFunc(b.outstanding, func(bt *batch) bool { return bt.first == result.First })
}

// complete removes and returns the batch that has these replies. It returns nil for a duplicate.
func (b *batcher) complete(result fsm.BatchResult) (*batch, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := b.indexOf(result)
	if i < 0 {
		return nil, nil
	}
	if b.outstanding[i].requests != len(result.Replies) {
		return nil, errReplyCount
	}
	if !b.leading {
		b.answered(len(result.Replies), b.outstanding[i].callers.Senders(result))
	}
	return b.remove(i), nil
}

// completeBefore removes and returns the batches whose sequence numbers are below next.
func (b *batcher) completeBefore(next uint64) (done []*batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.outstanding) > 0 && b.outstanding[0].first < next {
		done = append(done, b.remove(0))
	}
	return done
}

func (b *batcher) remove(i int) *batch {
	bt := b.outstanding[i]
	b.outstanding = slices.Delete(b.outstanding, i, i+1)
	if i < b.sent {
		b.sent--
	}
	return bt
}

// abandonOverdue fails the calls whose deadline has passed.
func (b *batcher) abandonOverdue(hold time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	b.abandon(errNotApplied, func(c *call, maybeApplied bool) bool { return now >= c.deadline(hold, maybeApplied) })
}

// close fails all calls, present and future.
func (b *batcher) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.abandon(semaphore.ErrShutdown, func(*call, bool) bool { return true })
}

// abandon fails the selected calls: with errUnresolved if they may be applied, and otherwise with notApplied.
func (b *batcher) abandon(notApplied error, selected func(c *call, maybeApplied bool) bool) {
	b.calls = slices.DeleteFunc(b.calls, func(c *call) bool {
		if !selected(c, false) {
			return false
		}
		b.queued -= len(c.requests)
		c.abandon(notApplied)
		return true
	})
	for _, bt := range b.outstanding {
		// A copy is applied only in the term in which it was sent, so a later term rules it out.
		maybeApplied, err := bt.copies > 0 && bt.term >= b.appliedTerm, notApplied
		if maybeApplied {
			err = errUnresolved
		}
		for _, c := range bt.calls {
			if selected(c, maybeApplied) {
				c.abandon(err)
			}
		}
	}
}

// idle reports whether all calls are complete, or have been failed by close.
func (b *batcher) idle() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed || b.queued == 0 && len(b.outstanding) == 0
}

// load returns the number of queued requests, and of entries or batches in flight.
func (b *batcher) load() (queued, inFlight int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queued, b.inFlight()
}
