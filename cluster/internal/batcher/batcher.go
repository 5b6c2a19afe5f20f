package batcher

import (
	"errors"
	"sync"
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/commitdelay"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxInFlight limits a leader's entries in flight, and a follower's batches. With two, one is fsynced while
	// the other is applied. More would only make batches smaller.
	maxInFlight = 2
	// fullBatch is the number of pending requests that justifies a second entry in flight. A smaller number waits
	// until the first entry is applied, which costs less and is no slower.
	fullBatch = 128
)

var errReplyCount = errors.New("wrong number of replies to a batch")

// Batcher groups calls into batches, and keeps each batch until its replies are known. It is safe for concurrent use.
type Batcher struct {
	process uint64           // identifies the session; see fsm.Session
	limits  semaphore.Limits // sent with each batch, so that all nodes apply it alike
	now     func() time.Duration
	pool    sync.Pool // of *Call, for Add

	// mu guards the fields below, and the calls and batches in them.
	// Invariant: a call is in the queue or in one outstanding batch, never in both.
	mu      sync.Mutex
	queue   callQueue
	session clientSession
	delay   commitdelay.Delay
	leader  leaderLoad // zero on a follower
	closed  bool
}

// leaderLoad is what a leader has to consider besides its own calls, because its entries also carry the batches of
// the followers.
type leaderLoad struct {
	active    bool            // the proposer has called TakeEntry since the last Attach
	entries   int             // in flight, with or without a batch of this node
	forwarded forward.Backlog // what the followers have for the next entry, as of the last TakeEntry
}

// Outgoing is the next batch to send, or the commit delay that holds it back.
type Outgoing struct {
	Batch *Batch        // nil if this node has nothing to send
	Data  []byte        // the encoded batch
	Delay time.Duration // if positive, ask again after this time
}

// New returns a Batcher for the session of a process. now reads a monotonic clock.
func New(process uint64, limits semaphore.Limits, now func() time.Duration) *Batcher {
	b := &Batcher{process: process, limits: limits, now: now, session: clientSession{next: 1}}
	b.pool.New = func() any { return &Call{done: make(chan struct{}, 1)} }
	return b
}

// Add queues a client's requests, which must not be empty. Pass the call to Wait. If ready is true, a batch can be sent
// now, and the caller must wake the sender.
func (b *Batcher) Add(requests []semaphore.Request) (c *Call, ready bool) {
	c = b.pool.Get().(*Call)
	c.reset(requests, b.now())
	return c, b.add(c)
}

// Wait blocks until a call of Add has its replies or is abandoned. The error is then ErrNotApplied, ErrUncertain or
// semaphore.ErrShutdown. The call must not be used afterwards.
func (b *Batcher) Wait(c *Call) ([]semaphore.Reply, error) {
	<-c.done
	if c.IsAbandoned() {
		return nil, c.err // a batch may still hold the call, so it is not reused
	}

	replies := c.replies
	c.requests = nil
	c.replies = nil
	b.pool.Put(c)
	return replies, nil
}

// Submit queues an internal request, which has no caller and no deadline. Its result is like that of Add.
func (b *Batcher) Submit(request semaphore.Request) (ready bool) {
	c := &Call{}
	c.reset([]semaphore.Request{request}, b.now())
	return b.add(c)
}

// add queues a call, and reports whether a batch can be sent now. After Close it fails the call.
func (b *Batcher) add(c *Call) (ready bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		c.abandon(semaphore.ErrShutdown)
		return false
	}
	b.queue.push(c)
	return b.hasRoom() && b.remainingDelay(c.started) == 0
}

// Attach implements forward.Batches. The proposer calls it too, when its leadership starts or fails.
func (b *Batcher) Attach(term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term < b.session.term {
		return // a late stream to a former leader
	}
	b.session.term = term
	b.session.rewind()
	b.leader = leaderLoad{}
}

// Take implements forward.Batches.
func (b *Batcher) Take(term uint64) (data []byte, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term != b.session.term {
		return nil, 0
	}

	const urgent = false // only a leader has reasons to send without requests
	next, _ := b.take(urgent)
	return next.Data, next.Delay
}

// TakeEntry reports whether the leader should propose an entry now, and returns this node's batch for it, if any.
// forwarded describes the followers' batches, which go into the same entry. urgent means that the leader needs an
// entry even without requests, for example for a tick, so the commit delay does not apply.
func (b *Batcher) TakeEntry(term uint64, forwarded forward.Backlog, urgent bool) (own Outgoing, due bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term != b.session.term {
		return Outgoing{}, false
	}
	b.leader.active = true
	b.leader.forwarded = forwarded

	own, due = b.take(urgent)
	if due {
		b.leader.entries++
		b.leader.forwarded = forward.Backlog{}
	}
	return own, due
}

// take reports whether something should be sent now, and returns this node's batch if it has one.
func (b *Batcher) take(urgent bool) (next Outgoing, due bool) {
	now := b.now()
	if b.session.hasUnsent() {
		return b.send(now), true
	}

	if !b.hasRoom() {
		return Outgoing{}, false
	}
	if !urgent {
		if delay := b.remainingDelay(now); delay > 0 {
			return Outgoing{Delay: delay}, false
		}
		if b.pendingRequests() == 0 {
			return Outgoing{}, false
		}
	}

	b.delay.Sent(b.pendingSenders(), now)
	if b.queue.requests == 0 {
		return Outgoing{}, true // the leader's entry is urgent, or has only forwarded requests
	}
	b.session.add(b.cut(now))
	return b.send(now), true
}

// cut takes the next batch out of the queue.
func (b *Batcher) cut(now time.Duration) *Batch {
	limit := maxBatchWeight
	if b.inFlight() == 0 && b.queue.requests >= 2*fullBatch {
		// Make two entries, so that one is fsynced while the other is applied.
		limit = min(limit, b.queue.weight/2)
	}
	return b.queue.cut(limit, now)
}

// send encodes the oldest unsent batch, and records it as sent.
func (b *Batcher) send(now time.Duration) Outgoing {
	next := b.session.sendNext()
	return Outgoing{Batch: next, Data: next.encode(b.process, b.limits, now)}
}

// inFlight returns the number of the leader's entries, or of a follower's batches, that await their result.
func (b *Batcher) inFlight() int { return max(b.leader.entries, b.session.sent) }

// pendingRequests returns the number of requests that wait for the next entry.
func (b *Batcher) pendingRequests() int { return b.queue.requests + b.leader.forwarded.Requests }

// pendingSenders returns the number of senders that wait for the next entry; see commitdelay.Delay.
func (b *Batcher) pendingSenders() int { return len(b.queue.clients) + b.leader.forwarded.Batches }

// hasRoom reports whether what is in flight allows a new batch.
func (b *Batcher) hasRoom() bool {
	inFlight := b.inFlight()
	if inFlight == 0 {
		return true
	}
	return inFlight < maxInFlight && b.pendingRequests() >= fullBatch
}

// remainingDelay returns how long the commit delay still holds a new batch back.
func (b *Batcher) remainingDelay(now time.Duration) time.Duration {
	if b.inFlight() > 0 || b.pendingRequests() >= fullBatch {
		return 0
	}
	return b.delay.Remaining(b.pendingSenders(), now)
}

// startDelay starts the commit delay after replies have arrived. senders is the number of those that were answered.
// A full batch needs no delay, because it already spreads the cost of its entry.
func (b *Batcher) startDelay(replies, senders int) {
	if senders > 0 && replies < fullBatch {
		b.delay.Answered(senders, b.pendingSenders(), b.now())
	}
}

// EntryApplied records an applied entry. On the leader, results has the batches of all nodes. Call it before Complete.
func (b *Batcher) EntryApplied(term uint64, results []fsm.BatchResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.session.appliedTerm = term

	proposedHere := term == b.session.term && b.leader.entries > 0
	if !proposedHere {
		return
	}
	b.leader.entries--

	// The leader delays whole entries, so it also counts the batches of the followers.
	replies := 0
	senders := 0
	for _, result := range results {
		replies += len(result.Replies)
		if result.Process != b.process {
			senders++
		} else if own := b.session.find(result.First); own != nil {
			senders += own.clients
		}
	}
	b.startDelay(replies, senders)
}

// Complete removes and returns the batch that has these replies. It returns nil for a duplicate.
func (b *Batcher) Complete(result fsm.BatchResult) (*Batch, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	done := b.session.find(result.First)
	if done == nil {
		return nil, nil
	}
	if done.requests != len(result.Replies) {
		return nil, errReplyCount
	}

	b.session.remove(done)
	if !b.leader.active { // on the leader, EntryApplied has done this
		b.startDelay(len(result.Replies), done.clients)
	}
	return done, nil
}

// CompleteBefore removes and returns the batches whose sequence numbers are below next.
func (b *Batcher) CompleteBefore(next uint64) []*Batch {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.session.removeBefore(next)
}

// Resend marks all outstanding batches as unsent. It is called when the state machine has refused a batch, because an
// earlier batch or the session itself was missing.
func (b *Batcher) Resend() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.session.rewind()
}

// Rejected records that one copy of a batch will never be applied.
func (b *Batcher) Rejected(bt *Batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	bt.copies--
}

// AbandonOverdue fails the calls whose deadline has passed. It returns how long the caller may sleep: no call
// becomes overdue sooner, not even one that is added meanwhile. hold is how long a call may normally take.
func (b *Batcher) AbandonOverdue(hold time.Duration) (untilNext time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()

	untilNext = min(hold, UncertainAfter) // a new call has at least this long
	b.abandon(ErrNotApplied, func(c *Call, maybeApplied bool) bool {
		if now >= c.deadline(hold, maybeApplied) {
			return true
		}
		if c.HasCaller() {
			// Assume the earlier deadline, because the call can turn out at any moment not to be applied.
			untilNext = min(untilNext, c.deadline(hold, false)-now)
		}
		return false
	})
	return untilNext
}

// Close fails all calls, present and future.
func (b *Batcher) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.abandon(semaphore.ErrShutdown, func(*Call, bool) bool { return true })
}

// abandon fails the selected calls: with ErrUncertain if they may be applied, and otherwise with notApplied.
func (b *Batcher) abandon(notApplied error, selected func(c *Call, maybeApplied bool) bool) {
	// A queued call was never sent, so it can simply be dropped.
	b.queue.abandonClients(notApplied, func(c *Call) bool { return selected(c, false) })

	// A call in a batch has sequence numbers, so it has to stay there. Later copies carry no-ops in its place.
	for _, bt := range b.session.outstanding {
		maybeApplied := b.session.maybeApplied(bt)
		for _, c := range bt.calls {
			if !selected(c, maybeApplied) {
				continue
			}
			if maybeApplied {
				c.abandon(ErrUncertain)
			} else {
				c.abandon(notApplied)
			}
		}
	}
}

// NextNumber returns the sequence number of the first request of the next batch.
func (b *Batcher) NextNumber() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.session.next
}

// Idle reports whether all calls are complete, or have been failed by Close.
func (b *Batcher) Idle() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed || (b.queue.requests == 0 && len(b.session.outstanding) == 0)
}

// Load returns the number of queued requests, and of entries or batches in flight.
func (b *Batcher) Load() (queued, inFlight int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue.requests, b.inFlight()
}

// OldestBatchAge returns for how long the oldest outstanding batch has been waiting for its replies, or 0.
func (b *Batcher) OldestBatchAge() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.session.outstanding) == 0 {
		return 0
	}
	return b.now() - b.session.outstanding[0].created
}
