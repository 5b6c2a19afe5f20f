package fsm

import (
	"errors"
	"testing"

	"github.com/semserver/semserver/semaphore"
)

func TestForcedDeleteRejectsWaiters(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, ms(100)))
	wantCode(t, n.at(1, semaphore.Delete{Key: "k"}), semaphore.CodeInUse)
	wantNumber(t, n.at(1, semaphore.Delete{Key: "k", Force: true}), 1)
	if len(n.events) != 1 || !errors.Is(n.events[0].Reply.Err, semaphore.ErrNoSemaphore) {
		t.Errorf("got %+v, want NOSEM for b", n.events)
	}
	wantNumber(t, n.at(2, semaphore.Delete{Key: "k"}), 0)
	wantNumber(t, n.at(2, release("a")), 0)
	wantCode(t, n.at(2, acquire("a", 1, 0, 0)), semaphore.CodeNoSem)
}
