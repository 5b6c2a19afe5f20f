package transport

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// RaftTimeout limits one Raft RPC. A snapshot gets this much time per 256 KiB.
	RaftTimeout = 2 * time.Second
	// raftPoolSize is the number of idle connections that are kept per peer.
	raftPoolSize = 3
)

// RaftConfig connects a RaftTransport with its node. The functions are called concurrently.
type RaftConfig struct {
	// Address is this node's advertised address.
	Address string
	// Dial opens a connection with the purpose Raft. It must fail unless the node with this ID answers.
	Dial func(ctx context.Context, id, address string) (net.Conn, error)
	// Observe receives the outcome of each RPC except TimeoutNow and pipelined appends.
	Observe func(id raft.ServerID, address raft.ServerAddress, err error)
	// LimitCommit returns the commit index to send to followers in place of Raft's. The leader fsyncs its log in the
	// background (see package storage), so Raft can count an entry as committed before it is on the leader's disk.
	// LimitCommit hides such entries from the followers.
	LimitCommit func(index uint64) uint64
	// Log is this node's log, for AddCommitted.
	Log raft.LogStore
	// MayAwaitReturn reports whether a failed AppendEntries of the given term may go on waiting for its follower; see
	// awaitReturn. It must return false once Raft has ended that replication, because a shutdown waits for the call.
	MayAwaitReturn func(id raft.ServerID, term uint64) bool
	Logger         hclog.Logger
}

// RaftTransport is raft.NetworkTransport on the connections of a Network.
//
// hashicorp/raft dials by address alone. If a member's disk is wiped, a new node answers at that address, and must not
// be taken for the old member. RaftTransport therefore passes the expected node ID to RaftConfig.Dial, which
// rejects any other node.
type RaftTransport struct {
	*raft.NetworkTransport
	cfg    RaftConfig
	stream *streamLayer
	stale  staleTerms
}

// NewRaft returns a transport. The caller closes it, unless Raft does when it shuts down.
func NewRaft(cfg RaftConfig) *RaftTransport {
	stream := &streamLayer{cfg: cfg, accepted: make(chan net.Conn), closed: make(chan struct{})}
	inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  stream,
		MaxPool: raftPoolSize,
		Timeout: RaftTimeout,
		Logger:  cfg.Logger,
	})
	return &RaftTransport{NetworkTransport: inner, cfg: cfg, stream: stream}
}

// Handle takes over an accepted connection with the purpose Raft.
func (t *RaftTransport) Handle(c net.Conn, _ Peer) {
	select {
	case t.stream.accepted <- eofConn{c}:
	case <-t.stream.closed:
		c.Close()
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (t *RaftTransport) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, withID(id, at))
	t.cfg.Observe(id, at, err)
	if err != nil {
		return nil, err
	}
	return WrapPipeline(p, t.cfg.LimitCommit), nil
}

// AppendEntries implements raft.Transport.
func (t *RaftTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	AddCommitted(args, resp, t.cfg.LimitCommit, t.cfg.Log)
	safe := WithSafeCommit(args, t.cfg.LimitCommit)
	t.stale.skipCheck(id, safe) // changes only the copy
	err := t.NetworkTransport.AppendEntries(id, withID(id, at), safe, resp)
	t.cfg.Observe(id, at, err)

	if err == nil {
		t.stream.down.Delete(id) // a pooled connection can work although a new one has failed
	} else if !isHeartbeat(args) {
		t.awaitReturn(id, args.Term)
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *RaftTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := retryStale(func() error {
		return t.NetworkTransport.RequestVote(id, withID(id, at), args, resp)
	})
	t.cfg.Observe(id, at, err)
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *RaftTransport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := retryStale(func() error {
		return t.NetworkTransport.RequestPreVote(id, withID(id, at), args, resp)
	})
	t.cfg.Observe(id, at, err)
	return err
}

// InstallSnapshot implements raft.Transport. It sends the snapshot only if the follower needs it; see
// HasSnapshotEntry.
func (t *RaftTransport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.stale.forget(id)
	has, last, err := HasSnapshotEntry(t, id, at, args)
	if err != nil {
		return err
	}
	if has {
		// Answer for the follower, so that Raft continues with the entries after the snapshot.
		resp.Term = args.Term
		resp.Success = true
		return nil
	}

	err = t.NetworkTransport.InstallSnapshot(id, withID(id, at), args, resp, data)
	t.cfg.Observe(id, at, err)
	if err == nil && resp.Success && last == args.LastLogIndex {
		t.stale.add(id, args)
	}
	return err
}

// TimeoutNow implements raft.Transport.
func (t *RaftTransport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryStale(func() error {
		return t.NetworkTransport.TimeoutNow(id, withID(id, at), args, resp)
	})
}

// streamLayer implements raft.StreamLayer.
type streamLayer struct {
	cfg       RaftConfig
	accepted  chan net.Conn // from RaftTransport.Handle to Accept
	closed    chan struct{}
	closeOnce sync.Once
	down      sync.Map // the raft.ServerID of each node whose latest dial failed, and that has not answered since
}

func (s *streamLayer) isDown(id raft.ServerID) bool {
	_, down := s.down.Load(id)
	return down
}

func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	id, address, _ := strings.Cut(string(target), "@") // see withID
	c, err := s.cfg.Dial(ctx, id, address)
	if err != nil {
		s.down.Store(raft.ServerID(id), struct{}{})
		return nil, err
	}
	s.down.Delete(raft.ServerID(id))
	return eofConn{c}, nil
}

func (s *streamLayer) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *streamLayer) Close() error {
	s.closeOnce.Do(func() { close(s.closed) })
	return nil
}

func (s *streamLayer) Addr() net.Addr { return hostAddr(s.cfg.Address) }

// hostAddr is a net.Addr whose host may be a name.
type hostAddr string

func (hostAddr) Network() string  { return "tcp" }
func (a hostAddr) String() string { return string(a) }
