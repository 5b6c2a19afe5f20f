package script

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// afterLoss is AFTER_LOSS_MS of gate.lua.
const afterLoss = 1500 * time.Millisecond

// remember makes the server's next calls require what its last one has stored.
func (s *server) remember() {
	s.call.KnownStamp = s.reply.Journal.Stamp
	s.call.Revision = s.reply.Journal.After.Revision()
}

// check runs a health check, and returns how long the gate stays closed.
func (s *server) check(acknowledgesLoss bool) time.Duration {
	s.Helper()
	reply := s.raw(append(s.caller.Touch(s.call.Watermark, s.call.KnownStamp, acknowledgesLoss), s.now.UnixMicro())...)
	return time.Duration(reply.([]any)[2].(int64)) * time.Millisecond
}

func (s *server) wantRefusal(request any) {
	s.Helper()
	if reply, err := s.send(s.nextCall(request)); err == nil || err.Error()[:len("RESTORING")] != "RESTORING" {
		s.Fatalf("got %+v and the error %v, want RESTORING", reply, err)
	}
}

func TestCallAfterALossDoesNothingAndClosesTheGate(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	a.remember()
	a.raw("FLUSHDB")

	a.wantRefusal(withCapacity("y", 1))
	b.wantRefusal(withCapacity("y", 1))
	a.equal(a.raw("KEYS", "k:*"), []any{})

	// The gate opens by itself, but not for a server that has not acknowledged the loss.
	a.advance(afterLoss)
	b.want("nil", semaphore.Create{Capacity: 1})
	a.wantRefusal(acquire("y"))
	a.advance(a.check(true))
	a.want("y@0", acquire("y"))
}

func TestServerThatNeverAcknowledgesALossClosesTheGateOnce(t *testing.T) {
	a, _ := setup(t, 1)
	a.remember()
	a.raw("FLUSHDB")
	a.advance(a.check(false))
	a.equal(a.check(false), time.Duration(0))
}

func TestSecondFlushClosesTheGateForAllServersAgain(t *testing.T) {
	a, b := setup(t, 1)
	b.info()
	a.remember()
	b.remember()
	a.raw("FLUSHDB")
	a.check(false)
	a.advance(time.Second)
	a.check(true)
	a.raw("FLUSHDB")
	b.equal(b.check(false), afterLoss)
}

func TestGateConcernsOneDatabaseAndPrefix(t *testing.T) {
	a, b := setup(t, 1)
	a.remember()
	a.raw("FLUSHDB")
	a.equal(a.check(false), afterLoss)

	b.caller.Database = 1
	b.equal(b.check(false), time.Duration(0))
	b.caller.Database = 0
	b.caller.Layout, _ = NewLayout("other:", false)
	b.equal(b.check(false), time.Duration(0))
}

func TestServerThatStartsJustAfterAFlushClosesTheGate(t *testing.T) {
	a, b := setup(t, 1)
	a.equal(a.check(false), time.Duration(0))
	a.raw("FLUSHDB")
	b.equal(b.check(false), afterLoss)
}

func TestGateDoesNotStayClosedLongerIfTheClockGoesBack(t *testing.T) {
	a, _ := setup(t, 1)
	a.remember()
	a.raw("FLUSHDB")
	a.check(false)
	a.advance(-time.Hour)
	a.equal(a.check(true), afterLoss)
}

func TestMissingSemaphoreIsLostUnlessItWasDeleted(t *testing.T) {
	a, b := setup(t, 1)
	a.remember()
	a.raw("DEL", "k:meta")
	_, err := a.send(a.nextCall(acquire("x")))
	a.equal(err, ErrLost)

	b.want("nil 1", semaphore.Create{Capacity: 1}, semaphore.Delete{Force: true})
	a.raw("DEL", "k:meta") // as if Redis had evicted the tombstone
	a.want("NOSEM", acquire("x"))

	// This is how a flush looks to a server that has expected the hash slot on another master.
	b.remember()
	a.raw("DEL", b.call.Watermark)
	a.advance(b.check(false))
	_, err = a.send(a.nextCall(acquire("x")))
	a.equal(err, ErrLost)
}
