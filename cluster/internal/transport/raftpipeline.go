package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// pipeline wraps Raft's pipelined AppendEntries to limit the commit index and to avoid a deadlock.
//
// After a follower rejects a request, Raft stops reading responses, but may send one more request before it closes
// the pipeline. In hashicorp/raft's pipeline, that send can block forever behind the unread responses. The follower
// would then get only heartbeats, and the leader could not shut down. This wrapper keeps reading; see relay.
type pipeline struct {
	raft.AppendPipeline
	limitCommit func(index uint64) uint64
	responses   chan raft.AppendFuture // from relay to Raft
	closed      chan struct{}
	wg          sync.WaitGroup
}

// WrapPipeline wraps inner as RaftTransport does. Simulations use it with Raft's
// in-memory transport. For limitCommit, see RaftConfig.
func WrapPipeline(inner raft.AppendPipeline, limitCommit func(index uint64) uint64) raft.AppendPipeline {
	p := &pipeline{
		AppendPipeline: inner,
		limitCommit:    limitCommit,
		responses:      make(chan raft.AppendFuture),
		closed:         make(chan struct{}),
	}
	p.wg.Go(p.relay)
	return p
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return p.AppendPipeline.AppendEntries(WithSafeCommit(args, p.limitCommit), resp)
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline. It is called once.
func (p *pipeline) Close() error {
	close(p.closed)
	defer p.wg.Wait()
	return p.AppendPipeline.Close()
}

// relay passes responses on up to the first rejection, and discards the rest.
func (p *pipeline) relay() {
	rejected := false
	for {
		select {
		case <-p.closed:
			return
		case response := <-p.AppendPipeline.Consumer():
			if rejected {
				continue
			}
			rejected = !response.Response().Success
			select {
			case <-p.closed:
				return
			case p.responses <- response:
			}
		}
	}
}
