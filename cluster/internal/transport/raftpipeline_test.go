package transport

import (
	"testing"
	"testing/synctest"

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
