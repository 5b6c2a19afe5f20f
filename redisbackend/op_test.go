package redisbackend

import (
	"slices"
	"testing"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

func TestReleasesPassOnlyConcurrentRequests(t *testing.T) {
	client := func(request any, leading bool) *op {
		return &op{Op: script.Op{Request: request}, reply: new(semaphore.Reply), leadingRelease: leading}
	}
	leave, acquire := internalOp(script.Leave{}), client(semaphore.Acquire{}, false)
	pipelined, concurrent := client(semaphore.Release{}, false), client(semaphore.Release{}, true)
	ops := []*op{leave, acquire, pipelined, concurrent}
	releasesFirst(ops)
	if want := []*op{leave, concurrent, acquire, pipelined}; !slices.Equal(ops, want) {
		t.Errorf("got %v, want %v", ops, want)
	}
}
