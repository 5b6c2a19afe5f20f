package membackend

import (
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// The state machine sees one Raft term and one process.
const (
	term    = 1
	process = 1
)

// Backend is a semaphore.Backend that applies requests directly to an in-memory state machine. It is safe for
// concurrent use, and works inside a testing/synctest bubble.
type Backend struct {
	limits  semaphore.Limits
	started time.Time // when the state machine's clock was 0

	mu      sync.Mutex
	state   *fsm.State
	next    uint64 // sequence number of the next request
	waiters map[semaphore.Ticket]*semaphore.Waiting
	expiry  *time.Timer // fires at the state's next deadline
}

// New returns an empty backend, which stops when the test ends.
func New(t testing.TB, limits semaphore.Limits) *Backend {
	b := &Backend{
		limits:  limits,
		started: time.Now(),
		state:   fsm.New(),
		next:    1,
		waiters: make(map[semaphore.Ticket]*semaphore.Waiting),
		expiry:  time.NewTimer(0),
	}

	// The state machine executes only the batches of a process that has a session. A term start opens one.
	b.apply(fsm.EncodeTermStart(fsm.TermStart{Version: fsm.NewestVersion, Term: term, Node: "test", Process: process}))

	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { b.expire(stop) })
	t.Cleanup(func() {
		close(stop)
		wg.Wait()
	})
	return b
}

// expire advances the state's clock at each deadline, until stop is closed.
func (b *Backend) expire(stop <-chan struct{}) {
	for {
		select {
		case <-b.expiry.C:
			b.submit(fsm.Noop{})
		case <-stop:
			return
		}
	}
}

// Do implements semaphore.Backend. The requests are applied atomically.
func (b *Backend) Do(requests []semaphore.Request) []semaphore.Reply {
	b.mu.Lock()
	defer b.mu.Unlock()

	result := b.apply(b.encode(requests))
	replies := result.Batches[0].Replies

	// Register the new waiters before handling the events, because a wait can end in the entry that began it.
	for i, request := range requests {
		if _, queued := replies[i].Value.(fsm.Queued); queued {
			replies[i].Value = b.addWaiter(request.(semaphore.Acquire), semaphore.Ticket{Process: process, Number: b.next})
		}
		b.next++
	}
	for _, e := range result.Events {
		b.waiters[e.Ticket].Finish(e.Reply)
		delete(b.waiters, e.Ticket)
	}

	if deadline, ok := b.state.NextDeadline(); ok {
		b.expiry.Reset(time.Duration(deadline)*time.Microsecond - time.Since(b.started))
	}
	return replies
}

// Revoke implements semaphore.Backend.
func (b *Backend) Revoke(key string, g *semaphore.Grant, keepPosition bool) {
	r := fsm.Revoke{Key: key, Holder: g.Holder, Ticket: g.Ticket}
	if keepPosition {
		r.Arrival = g.Arrival
	}
	b.submit(r)
}

func (b *Backend) submit(request semaphore.Request) { b.Do([]semaphore.Request{request}) }

// addWaiter returns the Waiting for a queued Acquire, and keeps it until an event with the ticket t finishes it.
func (b *Backend) addWaiter(a semaphore.Acquire, t semaphore.Ticket) *semaphore.Waiting {
	cancel := func() { b.submit(fsm.CancelWait{Key: a.Key, Holder: a.Holder, Ticket: t}) }
	hangUp := func() { b.submit(fsm.CancelWait{Key: a.Key, Holder: a.Holder, Ticket: t, KeepPosition: true}) }
	b.waiters[t] = &semaphore.Waiting{Cancel: cancel, HangUp: hangUp, Detach: hangUp}
	return b.waiters[t]
}

// encode returns a log entry with one batch.
func (b *Backend) encode(requests []semaphore.Request) []byte {
	var body []byte
	for _, r := range requests {
		body = fsm.AppendRequest(body, r)
	}
	header := fsm.BatchHeader{Process: process, First: b.next, Requests: len(requests)}
	entry := fsm.NewEntry(fsm.NewestVersion, term)
	entry.Add(append(fsm.AppendBatch(nil, header, b.limits, len(body)), body...))
	return entry.Seal(fsm.Time(time.Since(b.started).Microseconds()), time.Now().UnixMicro())
}

func (b *Backend) apply(entry []byte) fsm.Result {
	result, err := b.state.Apply(entry, term, func(uint64) bool { return true })
	if err != nil {
		panic(err) // this package encoded the entry
	}
	return result
}
