package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// The bounds of the pause after all servers have failed once more. The maximum is short, because the servers
	// keep the queue position of a disconnected waiter for only five seconds.
	minBackoff = 25 * time.Millisecond
	maxBackoff = 500 * time.Millisecond

	// outageGrace is how long a request that arrives during an outage waits before it fails. That gives the
	// failover time for another attempt to connect, in case a server is back.
	outageGrace = 100 * time.Millisecond

	// outageThreshold delays Config.OnOutage, so that a normal election is not reported.
	outageThreshold = time.Second
)

// failover keeps one connection to a healthy server, and declares an outage if there is none.
type failover struct {
	servers  []*server
	limit    retryLimit
	onOutage func(error) // may be nil
	waits    *waits
	kept     keptReleases
	demand   chan struct{} // receives a notification when a request needs a connection

	ctx    context.Context // canceled by close; outlives Client.ctx, so that acquires can leave their queues
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when run has returned

	mu      sync.Mutex
	state   failoverState
	changed chan struct{} // closed and replaced when state changes
}

// failoverState is the result of the latest attempt to connect.
//
// Invariant: failure is nil if conn is set, and is not nil if outage is set.
type failoverState struct {
	index   int         // position in servers: the one in use, or the next one to try
	conn    *connection // nil while searching
	failure error       // why the search has not succeeded so far, or nil
	outage  bool        // an outage is declared, so requests return failure and do not wait
}

// startFailover returns a running failover, which the caller must close.
func startFailover(servers []*server, limit retryLimit, waits *waits, onOutage func(error)) *failover {
	f := &failover{
		servers:  servers,
		limit:    limit,
		onOutage: onOutage,
		waits:    waits,
		demand:   waits.demand,
		done:     make(chan struct{}),
		changed:  make(chan struct{}),
	}
	f.ctx, f.cancel = context.WithCancelCause(context.Background())
	go f.run()
	return f
}

// run connects when the first request needs it, and reconnects whenever the connection fails.
func (f *failover) run() {
	defer close(f.done)
	defer f.waits.close()

	select {
	case <-f.demand:
	case <-f.ctx.Done():
		return
	}

	search := f.newSearch(0)
	for f.ctx.Err() == nil {
		socket, target, err := search.server().dial(f.ctx, probeReady)
		if err == nil {
			search = f.serve(search.index, socket, target)
			continue
		}
		if f.ctx.Err() != nil {
			return
		}

		outage := search.recordFailure(err)
		failure := search.summary()
		f.setState(failoverState{index: search.index, failure: failure, outage: outage})
		if outage {
			f.waits.declareOutage(failure)
		}
		f.pause(search.backoff())
	}
}

// serve uses a new connection until it fails, and returns the search for the next one. The search starts at the
// next server. It includes the one that has just failed, because that address may be a load balancer.
func (f *failover) serve(index int, socket *resp.Conn, target string) *search {
	server := f.servers[index]
	conn := newConnection(f.ctx, server.addr, socket, f.waits.onPoll)
	f.kept.setConnection(conn) // first, so that the waits find those permits free
	f.waits.connected(conn)
	f.setState(failoverState{index: index, conn: conn})

	connectedAt := f.limit.now()
	err := conn.run()
	server.lastFailed.Store(&target)

	search := f.newSearch((index + 1) % len(f.servers))
	f.setState(failoverState{index: search.index})
	f.kept.setConnection(nil)
	f.waits.disconnected(err)

	// Do not spin on a server that accepts connections and then hangs up.
	if f.limit.now()-connectedAt < pingInterval {
		f.pause(minBackoff)
	}
	return search
}

// pause sleeps for d. A new request cuts it short, but not below minBackoff.
func (f *failover) pause(d time.Duration) {
	if wakeup.Sleep(f.ctx, min(d, minBackoff), nil) {
		wakeup.Sleep(f.ctx, d-minBackoff, f.demand)
	}
}

func (f *failover) setState(state failoverState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	close(f.changed)
	f.changed = make(chan struct{})
}

// current returns the state, and a channel that is closed when it changes.
func (f *failover) current() (failoverState, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state, f.changed
}

// connected reports whether the state has a connection that has not failed.
func (s failoverState) connected() bool { return s.conn != nil && s.conn.ctx.Err() == nil }

// connection waits for a connection. It fails when an outage begins, or after outageGrace if one has
// already begun.
func (f *failover) connection(ctx context.Context) (*connection, error) {
	state, changed := f.current()
	if state.connected() {
		return state.conn, nil
	}
	wakeup.Notify(f.demand)

	// During an outage, the notification above triggers another attempt to connect. Wait briefly for its result,
	// because a server may be back.
	var graceOver <-chan time.Time // nil if there was no outage at first, or if that outage has ended
	if state.outage {
		graceOver = time.After(outageGrace)
	}

	for {
		select {
		case <-changed:
		case <-graceOver:
			return nil, state.failure
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-f.ctx.Done():
			return nil, ErrClosed
		}

		state, changed = f.current()
		switch {
		case state.connected():
			return state.conn, nil
		case !state.outage:
			graceOver = nil
		case graceOver == nil:
			return nil, state.failure // an outage has just begun
		}
	}
}

// unreachable reports whether the client is out of contact with the servers, for a reason that
// allows failing open. It does not wait for an outage to be declared.
func (f *failover) unreachable() bool {
	state, _ := f.current()
	if state.connected() {
		return state.conn.stalled()
	}
	if state.failure == nil {
		return true // the connection is lost, and the first attempt to replace it has not ended
	}
	return mayFailOpen(state.failure)
}

// close disconnects, and returns after every wait has received its outcome.
func (f *failover) close() {
	f.cancel(ErrClosed)
	<-f.done
}

// retryLimit says how long failures are retried.
type retryLimit struct {
	now      func() time.Duration // the client's clock
	timeout  time.Duration        // Config.RetryTimeout
	attempts int                  // the number of failures to allow even after timeout: one per server
}

// retries counts consecutive failures. The zero value has seen none.
type retries struct {
	count int
	since time.Duration // when the first failure happened
}

// recordFailure counts a failure, and reports whether it is time to give up.
func (r *retries) recordFailure(limit retryLimit) (exhausted bool) {
	now := limit.now()
	if r.count == 0 {
		r.since = now
	}
	r.count++
	return r.count >= limit.attempts && now-r.since >= limit.timeout
}

// search goes through the servers in turn, and remembers why each one failed.
type search struct {
	failover *failover
	index    int           // position in failover.servers of the one to try next
	start    time.Duration // when the search began
	failures int           // attempts so far
	errs     []error       // the latest error of each server; nil for one that has not been tried
	delay    time.Duration // the latest backoff, without jitter
	reported bool          // Config.OnOutage was called

	// keepUntil has an entry for each server. Until that time, errs keeps an error that showed the server to be
	// alive, even if later attempts get no answer. See record.
	keepUntil []time.Duration
}

func (f *failover) newSearch(index int) *search {
	return &search{
		failover:  f,
		index:     index,
		start:     f.limit.now(),
		errs:      make([]error, len(f.servers)),
		delay:     minBackoff,
		keepUntil: make([]time.Duration, len(f.servers)),
	}
}

func (s *search) server() *server { return s.failover.servers[s.index] }

func (s *search) elapsed() time.Duration { return s.failover.limit.now() - s.start }

// recordFailure notes the error of the current server and moves on. It reports whether requests should give up.
func (s *search) recordFailure(err error) (outage bool) {
	s.record(err)
	s.index = (s.index + 1) % len(s.errs)
	s.failures++
	if s.failures < len(s.errs) {
		return false // some servers have not been tried yet
	}

	// If every server has rejected the client, waiting for the retry timeout would not help.
	worthRetrying := slices.ContainsFunc(s.errs, func(err error) bool { return !isRejection(err) })
	if !worthRetrying || s.elapsed() >= s.failover.limit.timeout {
		return true
	}

	if s.failover.onOutage != nil && !s.reported && s.elapsed() >= outageThreshold {
		s.reported = true
		s.failover.onOutage(s.summary())
	}
	return false
}

// record stores the error of the current server.
//
// Behind a load balancer, one address can lead alternately to a dead server, and to a live one that is full or
// rejects the client. Requests must not fail open while any server is alive. So the error from the live server
// is kept for a while, and errors from the dead one do not replace it.
func (s *search) record(err error) {
	now := s.failover.limit.now()
	if forbidsFailOpen(err) {
		s.keepUntil[s.index] = now + max(s.failover.limit.timeout, resp.DialTimeout)
	} else if now < s.keepUntil[s.index] {
		return
	}
	s.errs[s.index] = fmt.Errorf("%s: %w", s.server().addr, err)
}

// backoff returns the pause before the next attempt. The search pauses only after a full round of all servers.
func (s *search) backoff() time.Duration {
	if s.failures%len(s.errs) != 0 {
		return 0
	}
	s.delay = min(2*s.delay, maxBackoff)
	jittered := s.delay/2 + rand.N(s.delay/2)

	// The outage is declared when an attempt fails after the retry timeout. Do not sleep past that timeout, or
	// requests would wait longer than Config.RetryTimeout.
	untilOutage := s.failover.limit.timeout - s.elapsed()
	if untilOutage > 0 {
		return min(jittered, untilOutage)
	}
	return jittered
}

// summary returns ErrUnavailable with the errors of all servers. If any server has rejected the client, it
// returns ErrRejected with only the rejections. That server may be healthy, so requests must not fail open.
func (s *search) summary() error {
	var all []error
	var rejections []error
	for _, err := range s.errs {
		if err != nil {
			all = append(all, err)
		}
		if isRejection(err) {
			rejections = append(rejections, err)
		}
	}
	if len(rejections) > 0 {
		return wrapAll(ErrRejected, rejections)
	}
	return wrapAll(ErrUnavailable, all)
}

// wrapAll returns an error that matches kind and each cause, and fits on one line.
func wrapAll(kind error, causes []error) error {
	err := kind
	separator := ":"
	for _, cause := range causes {
		err = fmt.Errorf("%w%s %w", err, separator, cause)
		separator = ";"
	}
	return err
}

// mayFailOpen reports whether err is an outage that lets FailOpen start work without a permit.
func mayFailOpen(err error) bool {
	return errors.Is(err, ErrUnavailable) && !forbidsFailOpen(err)
}
