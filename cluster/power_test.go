package cluster

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/transport"
)

// power is what a node in a bubble runs on. When it fails, the node's disk loses what was not flushed, and
// nobody hears a word of it any more, whatever its process still does.
type power chan struct{}

func (p power) failed() bool {
	select {
	case <-p:
		return true
	default:
		return false
	}
}

// lateDisk takes its time to flush. It is asked for one thing at a time.
type lateDisk struct {
	*raft.InmemStore
	power power
	r     *rand.Rand
}

// StoreLogs implements raft.LogStore.
func (d lateDisk) StoreLogs(entries []*raft.Log) error {
	flush := time.Duration(d.r.Int64N(int64(10 * time.Millisecond)))
	if d.r.IntN(10) == 0 {
		flush *= 50
	}
	select {
	case <-d.power:
		return errors.New("no power")
	case <-time.After(flush):
		return d.InmemStore.StoreLogs(entries)
	}
}

// mortalTransport passes on what a node answers while it has power.
type mortalTransport struct {
	*raft.InmemTransport
	power power
	told  func(committed uint64) uint64
	calls chan raft.RPC
}

func newMortalTransport(inner *raft.InmemTransport, p power, told func(uint64) uint64) *mortalTransport {
	t := &mortalTransport{inner, p, told, make(chan raft.RPC)}
	go t.run()
	return t
}

func (t *mortalTransport) run() {
	for {
		select {
		case <-t.power:
			return
		case call := <-t.InmemTransport.Consumer():
			answer, caller := make(chan raft.RPCResponse, 1), call.RespChan
			call.RespChan = answer
			select {
			case <-t.power:
				return
			case t.calls <- call:
			}
			go func() {
				select {
				case <-t.power:
				case a := <-answer:
					if !t.power.failed() {
						caller <- a
					}
				}
			}()
		}
	}
}

// Consumer implements raft.Transport.
func (t *mortalTransport) Consumer() <-chan raft.RPC { return t.calls }

// AppendEntries implements raft.Transport.
func (t *mortalTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	limited := *args
	limited.LeaderCommitIndex = t.told(args.LeaderCommitIndex)
	return t.InmemTransport.AppendEntries(id, at, &limited, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t *mortalTransport) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.InmemTransport.AppendEntriesPipeline(id, at)
	if err != nil {
		return nil, err
	}
	return transport.WrapPipeline(p, t.told), nil
}
