package transport

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestVoteSkipsStaleConnections(t *testing.T) {
	for name, vote := range map[string]func(*RaftTransport) error{
		"vote": func(r *RaftTransport) error {
			return r.RequestVote("b", "", new(raft.RequestVoteRequest), new(raft.RequestVoteResponse))
		},
		"pre-vote": func(r *RaftTransport) error {
			return r.RequestPreVote("b", "", new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
		},
		"timeout now": func(r *RaftTransport) error {
			return r.TimeoutNow("b", "", new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse))
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := start(t, "a", Config{}), open(t, "b", Config{})
			voter := NewRaft(RaftConfig{Logger: hclog.NewNullLogger()})
			defer voter.Close()
			accepted := make(chan net.Conn, raftPoolSize+1)
			b.callbacks.Handle[Raft] = func(c net.Conn, p Peer) { accepted <- c; voter.Handle(c, p) }
			b.serve(t)
			candidate := NewRaft(RaftConfig{
				Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
					c, _, err := a.Dial(ctx, b.Address(), Raft)
					return resetConn{c}, err
				},
				Observe: func(raft.ServerID, raft.ServerAddress, error) {},
				Logger:  hclog.NewNullLogger(),
			})
			defer candidate.Close()

			// Fill the pool with concurrent requests, then close the far ends as a restart would.
			var wg sync.WaitGroup
			var pending []raft.RPC
			for range raftPoolSize {
				wg.Go(func() { vote(candidate) })
				pending = append(pending, <-voter.Consumer())
			}
			for _, rpc := range pending {
				rpc.Respond(struct{}{}, nil)
			}
			wg.Wait()
			for range raftPoolSize {
				(<-accepted).Close()
			}

			go func() {
				select {
				case rpc := <-voter.Consumer():
					rpc.Respond(struct{}{}, nil)
				case <-t.Context().Done():
				}
			}()
			if err := vote(candidate); err != nil {
				t.Error(err)
			}
		})
	}
}

// resetConn fails like a connection to a host that has rebooted.
type resetConn struct{ net.Conn }

func (c resetConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		err = syscall.ECONNRESET
	}
	return n, err
}
