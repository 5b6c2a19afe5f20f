package client

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/heap"
	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

// errWithdrawn is the outcome of a wait that was withdrawn before the server had decided it.
var errWithdrawn = errors.New("the request was withdrawn")

// wait is a SEM.ACQUIRE request that the client resends until it has an outcome. Each sending is an attempt. An
// attempt is open until the server has sent its result, or the client has given up on that result.
//
// Invariant: after waits.add, a wait is in exactly one of waits.unsent, waits.delayed and waits.sent. When it leaves
// them for good, it gets exactly one outcome. So a send on its channel never blocks.
type wait struct {
	*request
	deadline time.Duration // when the request stops waiting, or Forever
	outcome  chan outcome  // has capacity 1

	// The remaining fields are guarded by waits.mu until the outcome is delivered.
	order      uint64        // arrival number, from 1; kept if the wait is added again
	tag        string        // identifies the open attempt; empty unless the wait is in waits.sent
	sentAt     time.Duration // when the latest attempt was sent
	retries    retries       // failures since the server last queued the request
	failOpenAt time.Duration // the end of FailOpenDelay once that has begun, and otherwise 0
	unresolved int           // attempts whose result we never saw; the server may have queued or granted them
	superseded int           // SUPERSEDED replies that settle has attributed to unresolved attempts

	queued    bool  // the server has replied WAITING to an attempt
	heapIndex int32 // in waits.unsent
	withdrawn bool  // the caller has given up, so the wait is not resent
}

func newWait(r *request, now time.Duration) *wait {
	w := &wait{request: r, deadline: Forever, outcome: make(chan outcome, 1)}
	if r.timeout < Forever-now { // otherwise the sum would overflow
		w.deadline = now + r.timeout
	}
	return w
}

func (w *wait) Before(other *wait) bool { return w.order < other.order }
func (w *wait) HeapIndex() *int32       { return &w.heapIndex }

// outlasts reports whether the wait goes on after err, although the retry timeout has passed.
func (w *wait) outlasts(err error, now time.Duration) bool {
	return w.throughOutage && errors.Is(err, ErrUnavailable) && now < w.deadline
}

// outcome ends a wait.
type outcome struct {
	reply     any  // from the server; valid if err is nil
	queued    bool // the server has made the request wait before this reply
	err       error
	unguarded bool // err is an outage, and the work may start without a permit
}

// waits sends the acquires of a client on its connection, in the order of their arrival, and matches
// the results of SEM.POLL to them.
//
// Each acquisition calls add and withdraw. The failover calls connected, disconnected, declareOutage and close.
// The connection calls onReply and onPoll, and only between connected and disconnected. All of these methods and
// the timers' functions take mu. The other methods require that the caller holds it.
type waits struct {
	limit    retryLimit
	demand   chan struct{} // asks the failover for a connection
	failOpen *failOpen

	mu   sync.Mutex
	conn *connection // nil while there is none

	// outage is the error for new waits during an outage, and after close.
	// Invariant: it is nil while there is a connection.
	outage error

	// unsent holds the waits that need an attempt.
	// Invariant: it is empty unless conn is nil or unanswered == window.
	unsent heap.Heap[*wait]

	delayed    map[string]*backoff // waits that pause after a temporary error, by semaphore
	sent       map[string]*wait    // waits with an open attempt, by tag
	unanswered int                 // acquires on conn without a reply; at most window
	lastOrder  uint64              // the latest wait.order
	lastTag    uint64              // the latest wait.tag
	graceTimer *time.Timer         // gives up on unsent waits during an outage; nil if not running
}

// backoff holds back the waits of one semaphore for retryDelay after a temporary error. The waits of other
// semaphores are not delayed, because in Redis mode they may be on a shard that works.
type backoff struct {
	cause error
	waits map[*wait]struct{}
}

func newWaits(limit retryLimit, failOpen *failOpen) *waits {
	return &waits{
		limit:    limit,
		demand:   make(chan struct{}, 1),
		failOpen: failOpen,
		delayed:  map[string]*backoff{},
		sent:     map[string]*wait{},
	}
}

// add sends a wait as soon as possible. Its outcome arrives on w.outcome.
func (ws *waits) add(w *wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.order == 0 {
		ws.lastOrder++
		w.order = ws.lastOrder
	}
	ws.unsent.Push(w)
	if ws.conn != nil {
		ws.flush()
		return
	}

	// There is no connection. If an outage is already declared, do not fail the wait at once. Give the failover
	// outageGrace to find out whether a server is back.
	wakeup.Notify(ws.demand)
	switch {
	case errors.Is(ws.outage, ErrClosed):
		ws.giveUpUnsent()
	case ws.outage != nil:
		ws.startGrace()
	}
}

// withdraw stops resending a wait. If an attempt is open, the outcome arrives when the server ends it.
// Otherwise, the outcome is available when withdraw returns.
func (ws *waits) withdraw(w *wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.withdrawn = true
	if w.tag != "" {
		return
	}

	// If the wait is in neither place, it already has its outcome.
	removed := ws.unsent.Remove(w) || ws.removeDelayed(w)
	if removed {
		w.outcome <- outcome{err: errWithdrawn}
	}
}

func (ws *waits) removeDelayed(w *wait) bool {
	b := ws.delayed[w.name]
	if b == nil {
		return false
	}
	_, found := b.waits[w]
	delete(b.waits, w)
	return found
}

// flush sends unsent waits until the window is full.
func (ws *waits) flush() {
	for ws.conn != nil && ws.unanswered < window && len(ws.unsent) > 0 {
		w := ws.unsent.Pop()

		// Earlier waits of this semaphore are in a backoff. Join them, or this wait would get ahead of them in
		// the server's queue.
		if b := ws.delayed[w.name]; b != nil {
			ws.retryLater(w, b.cause)
			continue
		}

		// Each attempt has a new tag, so the result of an earlier one is ignored.
		ws.lastTag++
		tag := strconv.FormatUint(ws.lastTag, 10)
		w.tag = tag
		w.sentAt = ws.limit.now()
		ws.sent[tag] = w
		ws.unanswered++

		timeout := min(max(0, w.deadline-w.sentAt), semaphore.MaxDuration)
		onReply := func(reply any) { ws.onReply(tag, reply) }
		ws.conn.send(&call{args: w.args(timeout, tag), class: immediate, onReply: onReply})
	}
}

// onReply handles the reply to an attempt.
func (ws *waits) onReply(tag string, reply any) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.unanswered--
	defer ws.flush() // runs after settle, so that a wait that settle resends goes out before newer ones

	w := ws.sent[tag]
	if w == nil {
		return // a faulty server has sent the result before the reply
	}
	if status, _ := reply.(resp.Simple); !strings.HasPrefix(string(status), "WAITING ") {
		ws.settle(w, reply)
		return
	}

	ws.conn.setPolling(true)
	w.queued = true
	w.resetRetries()
}

// onPoll handles a reply to SEM.POLL.
func (ws *waits) onPoll(reply any) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	var openWaits int64 // waits of this connection whose results are still to come
	var results arrayOf[pollResult]
	if err := decode(reply, tuple{&openWaits, &results}); err != nil {
		ws.conn.fail(err)
		return
	}
	ws.conn.setPolling(openWaits > 0)

	for _, result := range results {
		if w := ws.sent[result.tag]; w != nil {
			ws.settle(w, result.reply)
		}
	}
	ws.flush()
}

// settle ends the open attempt of w with the server's result. It either delivers the result as the outcome, or
// resends the wait.
func (ws *waits) settle(w *wait, reply any) {
	ws.closeAttempt(w)

	err, _ := reply.(error)
	if isTemporary(err) {
		// After CLUSTERDOWN, the attempt has certainly had no effect. After UNCERTAIN it may have had one, and
		// after SHUTDOWN the request may still have its position in the queue.
		if !errors.Is(err, errClusterDown) {
			w.unresolved++
		}
		ws.retryLater(w, fmt.Errorf("%s: %w", ws.conn.addr, err))
		return
	}

	// SUPERSEDED means that another request with our holder ID has replaced this attempt. That can be an
	// unresolved attempt of our own that reached the queue late, so retry once for each unresolved attempt.
	//
	// The retry must not displace another process. With a random holder ID, there is none. With an exclusive ID
	// that another process has taken over, the retry fails with INUSE.
	retryIsHarmless := !w.customHolder || w.exclusive
	if errors.Is(err, ErrSuperseded) && retryIsHarmless && w.superseded < w.unresolved {
		w.superseded++
		ws.resend(w)
		return
	}

	w.outcome <- outcome{reply: reply, queued: w.queued}
}

// closeAttempt forgets the open attempt of w, so that a later result for it is ignored.
func (ws *waits) closeAttempt(w *wait) {
	delete(ws.sent, w.tag)
	w.tag = ""
}

// resend queues another attempt, ahead of all waits that arrived later.
func (ws *waits) resend(w *wait) {
	if w.withdrawn {
		w.outcome <- outcome{err: errWithdrawn}
		return
	}
	ws.unsent.Push(w)
}

// resetRetries forgets the failures so far, because a server has answered.
func (w *wait) resetRetries() {
	w.retries = retries{}
	w.failOpenAt = 0
}

// recordFailure counts a failed attempt. It either ends the wait, or reports that the caller must retry it.
//
// Each wait has its own retry timeout, because a server can pass its health checks and still fail every acquire.
// The failover declares no outage in that case, so nothing else would end the retries.
func (ws *waits) recordFailure(w *wait, cause error) (retry bool) {
	if w.withdrawn {
		w.outcome <- outcome{err: errWithdrawn}
		return false
	}
	exhausted := w.retries.recordFailure(ws.limit)
	if !exhausted {
		return true
	}
	return ws.giveUp(w, unavailable(cause), ws.limit.now())
}

// giveUp fails a wait with err, or lets it fail open. If the wait outlasts err, or cannot fail open yet, giveUp reports
// instead that the caller must retry it.
func (ws *waits) giveUp(w *wait, err error, now time.Duration) (retry bool) {
	if w.outlasts(err, now) {
		return true
	}
	if w.failOpen && mayFailOpen(err) {
		return ws.failOpen.decide(w, err, now)
	}
	w.outcome <- outcome{err: err}
	return false
}

// retryLater resends a wait after a temporary error, together with the others of its semaphore.
func (ws *waits) retryLater(w *wait, cause error) {
	retry := ws.recordFailure(w, cause)
	if !retry {
		return
	}

	b := ws.delayed[w.name]
	if b == nil {
		b = &backoff{cause: cause, waits: map[*wait]struct{}{}}
		ws.delayed[w.name] = b
		time.AfterFunc(retryDelay, func() { ws.endBackoff(w.name, b) })
	}
	b.waits[w] = struct{}{}
}

// endBackoff resends the waits of b, unless a disconnect has already done that.
func (ws *waits) endBackoff(name string, b *backoff) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.delayed[name] != b {
		return
	}

	delete(ws.delayed, name)
	for w := range b.waits {
		ws.resend(w)
	}
	ws.flush()
}

// connected sends all waits on a new connection.
func (ws *waits) connected(conn *connection) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.conn = conn
	ws.outage = nil
	ws.failOpen.outageEnded()
	ws.flush()
}

// disconnected prepares all waits for the next connection.
func (ws *waits) disconnected(reason error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	// Collect the waits oldest first, so that the oldest ones are the first to fail open.
	all := slices.AppendSeq([]*wait(ws.unsent), maps.Values(ws.sent))
	for _, b := range ws.delayed {
		all = slices.AppendSeq(all, maps.Keys(b.waits))
	}
	slices.SortFunc(all, byArrival)

	ws.conn = nil
	ws.unanswered = 0
	ws.unsent = nil
	clear(ws.delayed)

	for _, w := range all {
		if w.tag != "" {
			ws.closeAttempt(w)
			w.unresolved++
		}
		if errors.Is(reason, ErrClosed) {
			w.outcome <- outcome{err: ErrClosed}
			continue
		}
		retry := ws.recordFailure(w, reason)
		if retry {
			ws.resend(w)
		}
	}
}

// declareOutage ends all waits with err, or lets them fail open. There must be no connection.
func (ws *waits) declareOutage(err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.outage = err
	ws.giveUpUnsent()
}

// close ends all current and future waits. There must be no connection.
func (ws *waits) close() { ws.declareOutage(ErrClosed) }

// startGrace schedules endGrace, unless that is already scheduled.
func (ws *waits) startGrace() {
	if ws.graceTimer == nil {
		ws.graceTimer = time.AfterFunc(outageGrace, ws.endGrace)
	}
}

// endGrace gives up on the unsent waits, unless a server has come back.
func (ws *waits) endGrace() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.graceTimer = nil
	if ws.outage != nil {
		ws.giveUpUnsent()
	}
}

// giveUpUnsent gives up on the unsent waits with ws.outage, oldest first. Those that go on get another outageGrace.
func (ws *waits) giveUpUnsent() {
	all := ws.unsent
	ws.unsent = nil
	slices.SortFunc(all, byArrival)

	now := ws.limit.now()
	for _, w := range all {
		retry := ws.giveUp(w, ws.outage, now)
		if retry {
			ws.resend(w)
			ws.startGrace()
		}
	}
}

func byArrival(a, b *wait) int { return cmp.Compare(a.order, b.order) }
