package forward

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	dialTimeout = time.Second
	// The client backs off between attempts to connect.
	minRetryPause = 20 * time.Millisecond
	maxRetryPause = 200 * time.Millisecond
)

// Batches supplies the batches that a Client sends.
type Batches interface {
	// Attach announces a new stream to the leader of a term. Take then starts over with the oldest
	// outstanding batch.
	Attach(term uint64)
	// Take returns the next encoded batch for the leader of a term, or nil. A positive delay asks for
	// another call after that time.
	Take(term uint64) (batch []byte, delay time.Duration)
}

// Results receives the leader's replies and events. Its methods are called from one goroutine.
type Results interface {
	// DeliverReplies receives the replies to a batch. An error closes the stream.
	DeliverReplies(fsm.BatchResult) error
	// DeliverEvents receives the outcomes of waits.
	DeliverEvents([]fsm.Event)
}

// ClientConfig connects a Client with its node.
type ClientConfig struct {
	NodeID  string
	Process uint64 // see fsm.Session
	Batches Batches
	Results Results
	// Leader returns the ID and the address of the leader, or empty strings. Call Client.LeaderChanged when the ID
	// changes. The client notices a new address within LeaderTimeout.
	Leader func() (id, address string)
	Dial   func(ctx context.Context, id, address string) (net.Conn, error)
	// LeaderTimeout is how long the client stays with the last leader while none is known.
	LeaderTimeout time.Duration
	Logger        *slog.Logger
}

// Client forwards a follower's batches to the leader. It is safe for concurrent use.
type Client struct {
	cfg       ClientConfig
	wake      chan struct{} // capacity 1
	newLeader chan struct{} // capacity 1
	connected atomic.Bool   // a stream has completed its handshake
	leaving   atomic.Bool   // Leave was called, so every stream, present or future, sends a frameLeave
}

// NewClient returns a client that does nothing until Run.
func NewClient(cfg ClientConfig) *Client {
	return &Client{cfg: cfg, wake: make(chan struct{}, 1), newLeader: make(chan struct{}, 1)}
}

// LeaderChanged makes the client look up the leader again. It does not block.
func (c *Client) LeaderChanged() { wakeup.Notify(c.newLeader) }

// Connected reports whether the client has a stream to the leader.
func (c *Client) Connected() bool { return c.connected.Load() }

// Wake makes the client call Batches.Take. It does not block.
func (c *Client) Wake() { wakeup.Notify(c.wake) }

// Leave tells the leader that this process is shutting down, so that the leader disconnects it in the state machine.
// The stream stays open, and batches are still forwarded.
func (c *Client) Leave() {
	c.leaving.Store(true)
	c.Wake()
}

// Run keeps a stream to the current leader until ctx is canceled.
func (c *Client) Run(ctx context.Context) {
	for ctx.Err() == nil {
		id, address := c.cfg.Leader()
		if id == "" || id == c.cfg.NodeID {
			wakeup.Sleep(ctx, c.cfg.LeaderTimeout, c.newLeader)
			continue
		}

		// Follow this leader in the background, until there is another one.
		leaderCtx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		wg.Go(func() { c.follow(leaderCtx, id, address) })
		c.awaitLeaderChange(ctx, id, address)
		cancel()
		wg.Wait()
	}
}

// awaitLeaderChange returns when there is another leader, or when none has been known for LeaderTimeout.
func (c *Client) awaitLeaderChange(ctx context.Context, id, address string) {
	var giveUp time.Time // zero while the leader is known
	for ctx.Err() == nil {
		currentID, currentAddress := c.cfg.Leader()
		if currentID == id && currentAddress == address {
			giveUp = time.Time{}
			wakeup.Sleep(ctx, c.cfg.LeaderTimeout, c.newLeader)
			continue
		}
		if currentID != "" {
			return
		}

		if giveUp.IsZero() {
			giveUp = time.Now().Add(c.cfg.LeaderTimeout)
		}
		if !time.Now().Before(giveUp) {
			return
		}
		wakeup.Sleep(ctx, time.Until(giveUp), c.newLeader)
	}
}

// follow connects and reconnects to one leader until ctx is canceled.
func (c *Client) follow(ctx context.Context, id, address string) {
	pause := minRetryPause
	for ctx.Err() == nil {
		err := c.connect(ctx, id, address)
		if ctx.Err() != nil {
			return
		}

		if err == nil {
			pause = minRetryPause
		} else {
			if pause == minRetryPause { // log only the first of a series of failures
				c.cfg.Logger.Info("cannot forward requests to the leader", "leader", id, "address", address, "error", err)
			}
			pause = min(2*pause, maxRetryPause)
		}
		wakeup.Sleep(ctx, pause, nil)
	}
}

// connect opens a stream and uses it until it ends. It returns an error only if it cannot open one.
func (c *Client) connect(ctx context.Context, id, address string) error {
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.cfg.Dial(dialCtx, id, address)
	if err != nil {
		return err
	}
	s := newStream(conn)
	defer s.close()
	stop := context.AfterFunc(ctx, s.abort)
	defer stop()

	term, err := s.readNumber(frameTerm)
	if err != nil {
		return fmt.Errorf("read the leader's term: %w", err)
	}
	s.queueNumber(frameProcess, c.cfg.Process)

	c.cfg.Batches.Attach(term)
	c.connected.Store(true)
	defer c.connected.Store(false)

	s.wg.Go(func() { c.send(s, term) })
	err = c.receive(s)
	c.cfg.Logger.Debug("stream to the leader ended", "leader", id, "error", err)
	return nil
}

// send forwards batches until the stream ends.
func (c *Client) send(s *stream, term uint64) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	leaveSent := false
	for {
		if c.leaving.Load() && !leaveSent {
			leaveSent = true
			s.queue(frameLeave, nil)
		}

		// Queue all batches that are due, so that they share one write.
		batch, delay := c.cfg.Batches.Take(term)
		if batch != nil {
			s.queue(frameBatch, func(dst []byte) []byte { return append(dst, batch...) })
			continue
		}
		s.writeQueued()

		if delay > 0 {
			timer.Reset(delay)
		}
		select {
		case <-s.done:
			return
		case <-c.wake:
		case <-timer.C:
		}
	}
}

// receive delivers the leader's results until the stream ends.
func (c *Client) receive(s *stream) error {
	extendDeadline := func() { s.conn.SetReadDeadline(time.Now().Add(ioTimeout)) }
	extendDeadline()
	var buffer []byte
	for {
		kind, body, err := readFrame(s.in, buffer, extendDeadline)
		if err != nil {
			return err
		}
		if err := c.deliver(kind, body); err != nil {
			return err
		}
		buffer = body // safe to reuse, because the decoded results do not point into it
	}
}

// deliver decodes one frame of the leader, and passes it to Results.
func (c *Client) deliver(kind frameKind, body []byte) error {
	switch kind {
	case frameReplies:
		result, err := decodeReplies(body, c.cfg.Process)
		if err != nil {
			return err
		}
		err = c.cfg.Results.DeliverReplies(result)
		c.Wake() // there is room for the next batch
		return err
	case frameEvents:
		events, err := fsm.DecodeEvents(body, c.cfg.Process)
		if err != nil {
			return err
		}
		c.cfg.Results.DeliverEvents(events)
		return nil
	default:
		return errMalformed
	}
}
