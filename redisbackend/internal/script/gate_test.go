package script

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

// gateReply is the reply to the commands of gate.go.
type gateReply struct {
	stamp, rollCall  int64
	isClosed, isLoss bool
	absent           int64
}

// remember makes the server's next calls require what its last one has stored.
func (s *server) remember() {
	s.call.KnownStamp = s.reply.Journal.Stamp
	s.call.Revision = s.reply.Journal.After.Revision()
}

func (s *server) askGate(command []any) gateReply {
	s.Helper()
	reply := s.raw(append(command, s.now.UnixMicro())...).([]any)
	return gateReply{reply[1].(int64), reply[2].(int64), reply[3] == int64(1), reply[4] == int64(1), reply[5].(int64)}
}

// check runs a health check.
func (s *server) check() gateReply {
	return s.askGate(s.caller.Touch(s.call.Watermark, s.call.KnownStamp))
}

// join notices a loss, and joins the roll call.
func (s *server) join() (rollCall int64) {
	s.check()
	reply := s.askGate(s.caller.Join(s.call.Watermark, s.call.KnownStamp, Join{Wait: timing.RollCall}))
	s.call.KnownStamp = reply.stamp
	return reply.rollCall
}

func (s *server) answer(rollCall int64, a Answer) {
	s.askGate(s.caller.Answer(s.call.Watermark, s.call.KnownStamp, rollCall, a))
}

func knowing(peers ...string) Answer { return Answer{IsDone: true, IsInformed: true, Peers: peers} }

// wantClosedFor checks when the gate opens, and advances the clock until then. Its checks leave no silence.
func (s *server) wantClosedFor(d time.Duration) {
	s.Helper()
	for ; d > timing.HealthCheck; d -= timing.HealthCheck {
		s.advance(timing.HealthCheck)
		s.equal(s.check().isClosed, true)
	}
	s.advance(d - time.Millisecond)
	s.equal(s.check().isClosed, true)
	s.advance(time.Millisecond)
	s.equal(s.check().isClosed, false)
}

func (s *server) wantRefusal(request any) {
	s.Helper()
	if reply, err := s.send(s.nextCall(request)); err == nil || !strings.HasPrefix(err.Error(), "RESTORING") {
		s.Fatalf("got %+v and the error %v, want RESTORING", reply, err)
	}
}

// setupFlush returns two servers that have used a Redis, which has just been flushed.
func setupFlush(t *testing.T) (a, b *server) {
	a, b = setup(t, 1)
	b.info()
	a.call.KnownStamp = a.reply.Journal.Stamp
	b.call.KnownStamp = b.reply.Journal.Stamp
	a.raw("FLUSHDB")
	return a, b
}

func TestCallAfterALossDoesNothingAndClosesTheGate(t *testing.T) {
	a, b := setup(t, 1)
	a.remember()
	a.call.Revision = 0
	a.raw("FLUSHDB")

	a.wantRefusal(withCapacity("y", 1))
	b.wantRefusal(withCapacity("y", 1))
	a.equal(a.raw("KEYS", "k:*"), []any{})

	// The gate opens by itself, but not for a server that has not joined. That one does not close it again.
	a.wantClosedFor(timing.RollCall)
	b.want("nil", semaphore.Create{Capacity: 1})
	a.wantRefusal(acquire("y"))
	a.join()
	a.want("y@0", acquire("y"))
}

func TestRollCallEndsWhenAllKnownServersHaveAnswered(t *testing.T) {
	a, b := setupFlush(t)
	a.answer(a.join(), knowing("b"))
	a.advance(time.Second)
	a.equal(a.check().isClosed, true)

	b.answer(b.join(), Answer{IsDone: true})
	a.equal(a.check(), gateReply{stamp: b.check().stamp - 1, rollCall: a.check().rollCall, isLoss: true})
}

func TestRollCallWaitsForADeadServerOnlyWhileOthersMakeProgress(t *testing.T) {
	a, _ := setupFlush(t)
	rollCall := a.join()
	a.advance(2 * time.Second)
	a.answer(rollCall, Answer{})
	a.answer(rollCall, knowing("dead"))
	a.wantClosedFor(timing.RollCall)
	a.equal(a.check().absent, int64(1))
}

func TestRollCallOutlastsTheSlowRestoreOfOneSemaphore(t *testing.T) {
	a, _ := setup(t, 3)
	a.complete(numbered(3, acquire)...)
	known := a.read()
	a.raw("FLUSHDB")

	for _, step := range known.steps(true) {
		a.equal(a.runSteps(step), nil)
		a.advance(timing.RollCall - time.Millisecond)
	}
	a.equal(a.raw("ZCARD", "k:holders"), int64(3))
}

func TestServerThatMayNotKnowAllCannotEndARollCallEarly(t *testing.T) {
	a, _ := setupFlush(t)
	a.answer(a.join(), Answer{IsDone: true})
	a.wantClosedFor(timing.RollCall)
}

func TestSecondFlushVoidsTheAnswers(t *testing.T) {
	a, b := setupFlush(t)
	first := a.join()
	b.join()
	a.answer(first, knowing("b"))
	a.raw("FLUSHDB")

	b.answer(first, knowing("a"))
	second := b.join()
	b.answer(second, knowing("a"))
	a.answer(first, knowing("b"))
	a.equal(b.check().isClosed, true)

	a.answer(a.join(), knowing("b"))
	a.equal(b.check().isClosed, false)
}

// A snapshot can have all writes of an idle server, but lack another's.
func TestRestartStartsARollCallAlthoughTheWatermarkIsIntact(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(a *server)
		closed  time.Duration
	}{
		"another server is late": {func(a *server) { a.answer(a.join(), knowing("b")) }, timing.RollCall},
		"the server is alone":    {func(a *server) { a.answer(a.join(), knowing()) }, timing.Reconnect},
		"the server is new":      {func(a *server) { a.call.KnownStamp = 0; a.check() }, timing.RollCall},
		"it restores nothing":    {func(a *server) { a.call.KnownStamp = NoStamp; a.check() }, timing.Reconnect},
	} {
		t.Run(name, func(t *testing.T) {
			a, _ := setup(t, 1)
			a.remember()
			a.raw("FUNCTION", "LOAD", "REPLACE", withTestClock(a.library.Source))

			tt.prepare(a)
			a.equal(a.check().isLoss, false)
			a.wantClosedFor(tt.closed)
		})
	}
}

// A master that becomes a replica and is promoted again keeps its gate, unless it has to copy all data.
func TestSilenceStartsARollCallUnlessRedisHasOnlyHung(t *testing.T) {
	hang := func(*server) {}
	failOverTwice := func(s *server) {
		host, port, _ := net.SplitHostPort(s.redis.Options().Addr)
		s.raw("REPLICAOF", host, port)
		s.raw("REPLICAOF", "NO", "ONE")
	}
	forbidInfo := func(s *server) { s.raw("ACL", "SETUSER", "default", "-info") }
	startRollCall := func(s *server) {
		s.askGate(s.caller.Join(s.call.Watermark, s.call.KnownStamp, Join{StartsOver: true, Wait: timing.RollCall}))
	}
	useAnotherMaster := func(s *server) {
		s.call.KnownStamp = s.now.Add(time.Second).UnixMicro()
		s.raw("SET", s.call.Watermark, s.call.KnownStamp)
	}

	for name, tt := range map[string]struct {
		meanwhile func(*server)
		isNew     bool
		closed    time.Duration
	}{
		"hang":                      {hang, false, 0},
		"hang, new server":          {hang, true, timing.Reconnect},
		"hang in a roll call":       {startRollCall, false, timing.RollCall},
		"two failovers":             {failOverTwice, false, timing.RollCall},
		"two failovers, new server": {failOverTwice, true, timing.RollCall},
		"another master":            {useAnotherMaster, false, timing.RollCall},
		"no INFO":                   {forbidInfo, false, timing.RollCall},
		"no INFO, new server":       {forbidInfo, true, timing.RollCall},
	} {
		t.Run(name, func(t *testing.T) {
			a, _ := setup(t, 1)
			a.raw("FUNCTION", "LOAD", "REPLACE", withTestClock(a.library.Source))
			a.call.KnownStamp = NoStamp
			a.check()
			a.wantClosedFor(timing.Reconnect)

			// The second silence is compared with what the gate has stored at the first.
			for range 2 {
				a.call.KnownStamp = a.check().stamp
				if tt.isNew {
					a.call.KnownStamp = 0
				}
				tt.meanwhile(a)
				a.advance(time.Minute)
				a.equal(a.check().isClosed, tt.closed > 0)
				if tt.closed > 0 {
					a.wantClosedFor(tt.closed)
				}
			}
		})
	}
}

func TestGateConcernsOneDatabaseAndPrefix(t *testing.T) {
	a, b := setupFlush(t)
	a.equal(a.check().isClosed, true)

	b.call.KnownStamp = 0
	b.caller.Database = 1
	b.equal(b.check().isClosed, false)
	b.caller.Database = 0
	b.caller.Layout, _ = NewLayout("other:", false)
	b.equal(b.check().isClosed, false)
}

func TestGateDoesNotStayClosedLongerIfTheClockGoesBack(t *testing.T) {
	a, _ := setupFlush(t)
	a.check()
	a.advance(-time.Hour)
	a.check()
	a.wantClosedFor(timing.RollCall)
}

func TestCallDeclaresItsWatermarkUnlessThatIsInAnotherSlot(t *testing.T) {
	for prefix, isDeclared := range map[string]bool{"{sem}:": true, "sem:": false} {
		layout, _ := NewLayout(prefix, true)
		command := Caller{ID: "a", Library: NewLibrary(), Layout: layout}.NewSession("k").Command(&Call{Watermark: "mark"})
		keys := command[3 : 3+command[2].(int)]
		if got := keys[len(keys)-1] == "mark"; got != isDeclared {
			t.Errorf("with the prefix %s, the keys are %v", prefix, keys)
		}
	}
}
