package client

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/semaphore"
)

// spareConns is how many idle connections a pool keeps for future waits, on top of Config.MaxConns.
const spareConns = 64

// server is the connection pool and the known state of one address.
type server struct {
	addr    string
	dialer  resp.Dialer
	slots   chan struct{} // enforces Config.MaxConns
	maxWait atomic.Int64  // the server's --max-wait in nanoseconds, once known
	health  health

	mu    sync.Mutex
	conns map[*resp.Conn]struct{} // idle or in use; nil after close
	idle  []*resp.Conn
}

func newServer(addr string, config Config) *server {
	s := &server{
		addr:   addr,
		dialer: resp.Dialer{TLS: config.TLS, Username: config.Username, Password: config.Password, Name: config.Name},
		slots:  make(chan struct{}, config.MaxConns),
		health: health{lock: make(chan struct{}, 1)},
		conns:  map[*resp.Conn]struct{}{},
	}
	s.maxWait.Store(int64(semaphore.MaxDuration))
	return s
}

// call sends one command that does not block. An error reply is returned as the error.
func (s *server) call(ctx context.Context, timeout time.Duration, args []any) (any, error) {
	return single(s.pipeline(ctx, timeout, args))
}

// single unpacks the result of a round trip with one command.
func single(replies []any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	if err, ok := replies[0].(error); ok {
		return nil, err
	}
	return replies[0], nil
}

// pipeline is roundTrip, subject to Config.MaxConns.
func (s *server) pipeline(ctx context.Context, timeout time.Duration, commands ...[]any) ([]any, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, os.ErrDeadlineExceeded)
	defer cancel()
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
		return s.roundTrip(ctx, commands...)
	case <-ctx.Done():
		return nil, &retryableError{error: context.Cause(ctx)}
	}
}

// roundTrip sends commands on one connection, and returns a value or an *Error for each.
// If ctx ends first, it closes the connection.
func (s *server) roundTrip(ctx context.Context, commands ...[]any) ([]any, error) {
	conn, err := s.get(ctx)
	if err != nil {
		return nil, classify(err, false)
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
	for _, args := range commands {
		conn.Queue(args...)
	}
	err = conn.Flush()
	replies := make([]any, len(commands))
	for i := 0; i < len(replies) && err == nil; i++ {
		replies[i], err = conn.Receive()
	}
	s.put(conn, stop() && err == nil)
	if err != nil {
		return nil, classify(err, true)
	}
	for i, reply := range replies {
		if e, ok := reply.(resp.Error); ok {
			err := classify(e, true)
			if asRetryable(err) != nil {
				return nil, err
			}
			replies[i] = err
		}
	}
	return replies, nil
}

// classify converts a network error or an error reply to a *retryableError or a final *Error.
func classify(err error, sent bool) error {
	reply, ok := errors.AsType[resp.Error](err)
	if !ok {
		return &retryableError{error: err, maybeApplied: sent}
	}
	switch e := semaphore.ParseError(string(reply)); {
	case e.Code == semaphore.CodeUncertain:
		return &retryableError{error: e, maybeApplied: true}
	case e.Code == semaphore.CodeDown, reply.RejectsConnection():
		return &retryableError{error: e}
	default:
		return e
	}
}

// get returns an idle or new connection, which the caller must pass to put.
func (s *server) get(ctx context.Context) (*resp.Conn, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for conn := s.popIdle(); conn != nil; conn = s.popIdle() {
		if !conn.Stale() {
			return conn, nil
		}
		s.put(conn, false)
	}
	conn, err := s.dialer.Dial(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		conn.Close()
		return nil, ErrClosed
	}
	s.conns[conn] = struct{}{}
	return conn, nil
}

func (s *server) popIdle() (conn *resp.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.idle) - 1; last >= 0 {
		conn, s.idle = s.idle[last], s.idle[:last]
	}
	return conn
}

func (s *server) put(conn *resp.Conn, reusable bool) {
	s.mu.Lock()
	if reusable && s.conns != nil && len(s.idle) < cap(s.slots)+spareConns {
		s.idle = append(s.idle, conn)
		s.mu.Unlock()
		return
	}
	delete(s.conns, conn)
	s.mu.Unlock()
	conn.Close()
}

// closeIdle empties the pool. After a network failure, each dead connection would cost a timeout.
func (s *server) closeIdle() {
	for conn := s.popIdle(); conn != nil; conn = s.popIdle() {
		s.put(conn, false)
	}
}

// close closes all connections, including those in use.
func (s *server) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.conns {
		conn.Close()
	}
	s.conns, s.idle = nil, nil
}
