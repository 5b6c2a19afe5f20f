package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// unbufferedPipeline blocks until each response is read, like Raft's pipeline.
type unbufferedPipeline struct {
	raft.AppendPipeline
	responses chan raft.AppendFuture
}

// Consumer implements raft.AppendPipeline.
func (p unbufferedPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (unbufferedPipeline) Close() error { return nil }

type response struct {
	raft.AppendFuture
	success bool
}

// Response implements raft.AppendFuture.
func (a response) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: a.success}
}

func TestPipelineDrainsResponsesAfterRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails on deadlock
		inner := unbufferedPipeline{responses: make(chan raft.AppendFuture)}
		p := WrapPipeline(inner, nil)
		for _, success := range []bool{true, true, false} {
			inner.responses <- response{success: success}
			if got := (<-p.Consumer()).Response().Success; got != success {
				t.Errorf("got success %v, want %v", got, success)
			}
		}
		for range 3 {
			inner.responses <- response{success: true}
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
}

// countingPipeline counts the requests that reach the network.
type countingPipeline struct {
	unbufferedPipeline
	sent int
}

// AppendEntries implements raft.AppendPipeline.
func (p *countingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return response{}, nil
}

func TestPipelineDropsRequestsThatSayNothingNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &countingPipeline{unbufferedPipeline: unbufferedPipeline{responses: make(chan raft.AppendFuture)}}
		var fsynced uint64
		p := WrapPipeline(inner, func(index uint64) uint64 { return min(index, fsynced) })
		defer p.Close()

		for _, step := range []struct {
			name                      string
			pause                     time.Duration
			previous, commit, fsynced uint64
			entries                   int
			sent                      bool
			responses                 int // that arrive afterwards
		}{
			{name: "the first request", sent: true, responses: 1},
			{name: "an entry", entries: 1, sent: true},
			{name: "no change, but the entry is not confirmed", previous: 1, sent: true, responses: 2},
			{name: "no change", previous: 1},
			{name: "a commit that is not fsynced", previous: 1, commit: 1},
			{name: "its fsync", previous: 1, commit: 1, fsynced: 1, sent: true, responses: 1},
			{name: "no change", pause: repeatInterval - 1, previous: 1, commit: 1, fsynced: 1},
			{name: "a repeat", pause: 1, previous: 1, commit: 1, fsynced: 1, sent: true},
		} {
			time.Sleep(step.pause)
			fsynced = step.fsynced
			inner.sent = 0
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{
				PrevLogEntry:      step.previous,
				Entries:           make([]*raft.Log, step.entries),
				LeaderCommitIndex: step.commit,
			}, nil)
			if sent := inner.sent == 1; err != nil || sent != step.sent {
				t.Errorf("%s: sent: %t, want %t (error: %v)", step.name, sent, step.sent, err)
			}

			for range step.responses {
				inner.responses <- response{success: true}
				<-p.Consumer()
			}
			synctest.Wait()
		}
	})
}
