package script

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// recall returns the steps of a restore that puts back what Redis has now.
func (s *server) recall() []any {
	s.Helper()
	var state, sightings, putBacks []any
	var horizon Horizon
	for cursor := int64(0); ; {
		call := Call{Ops: []*Op{{Request: Recall{Cursor: cursor}}}, Watermark: s.call.Watermark}
		reply, err := s.sendCommand(s.caller.RecallCommand("k", &call), call.Ops)
		s.equal(err, nil)

		journal := reply.Journal
		if cursor == 0 {
			state = []any{RestoreState{State: journal.After, Stamp: journal.Stamp}}
			horizon = Horizon{Stamp: journal.Stamp, Token: journal.After.LastToken()}
		}
		for _, record := range journal.Records {
			sighting := Sighting{Record: record, Fence: record.Fence(), Stamp: journal.Stamp}
			sightings = append(sightings, sighting)
			putBacks = append(putBacks, PutBack{sighting})
		}

		cursor = int64(reply.Results[0].Value.(semaphore.Number))
		if cursor == 0 {
			return slices.Concat(state, sightings, []any{horizon, Sweep{}}, putBacks)
		}
	}
}

// restore runs steps, waits for the gate, and returns the result of the last step.
func (s *server) restore(steps []any) any {
	s.Helper()
	last := s.runSteps(Loss{ClosesGate: true}, steps...)
	s.advance(s.check(false))
	return last
}

// runSteps is restore, but leaves the gate closed.
func (s *server) runSteps(loss Loss, steps ...any) (last any) {
	s.Helper()
	steps = slices.Clone(steps)
	for len(steps) > 0 {
		call := Call{Deadline: math.MaxInt64, Admitted: true, Watermark: s.call.Watermark}
		for _, step := range steps[:min(len(steps), MaxOps)] {
			call.Ops = append(call.Ops, &Op{Request: step})
		}
		reply, err := s.sendCommand(s.caller.RestoreCommand("k", &call, loss), call.Ops)
		s.equal(err, nil)

		for _, result := range reply.Results {
			s.equal(result.Err, nil)
			last = result.Value
			if swept, _ := last.(Swept); swept.Next != 0 {
				steps[0] = Sweep{Cursor: swept.Next}
				break
			}
			steps = steps[1:]
		}
	}
	return last
}

func TestServerRejoinsAClearedQueueOnceAndOnlyWhileTheGateIsClosed(t *testing.T) {
	const no, yes = semaphore.Number(0), semaphore.Number(1)
	rejoins := Loss{ClosesGate: true, Rejoins: true}
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	steps := a.recall()
	a.equal(b.runSteps(rejoins, Rejoin{}), no)

	a.remember()
	a.raw("FLUSHDB")
	a.check(false)
	a.check(true)
	a.equal(b.runSteps(rejoins, Rejoin{}), no) // nobody has cleared the queue yet

	a.runSteps(Loss{ClosesGate: true}, steps...)
	a.equal(b.runSteps(rejoins, Rejoin{}), yes)
	a.equal(b.runSteps(rejoins, Rejoin{}), no)
	a.equal(b.runSteps(rejoins, semaphore.Acquire{Holder: "in time", Permits: 1, Wait: time.Hour}), yes)

	a.advance(a.check(false))
	a.equal(b.runSteps(rejoins, semaphore.Acquire{Holder: "late", Permits: 1, Wait: time.Hour}), no)
	a.equal(a.runSteps(rejoins, Rejoin{}), no)
	a.equal(a.check(false), time.Duration(0))
}

func TestRestoresMergeInAnyOrder(t *testing.T) {
	a, b := setup(t, 8)
	a.want("ended@0 renewed@1", acquire("ended"), acquire("renewed"))
	older := a.recall()
	a.advance(time.Second)
	b.do(release("ended"), resize(3), semaphore.Renew{Holder: "renewed", Lease: time.Hour}, acquire("new"))
	newer := b.recall()

	snapshot := func() any { return []any{a.raw("ZRANGE", "k:holders", 0, -1, "WITHSCORES"), a.info().Capacity} }
	want := snapshot()
	for _, order := range [][][]any{{older, newer}, {newer, older}, {newer, older, newer, older}} {
		a.raw("FLUSHDB")
		for _, steps := range order {
			a.restore(steps)
		}
		a.equal(snapshot(), want)
		a.want("last@2 nil 1", acquire("last"), acquire("too many"), release("last"))
		a.checkKeys()
	}
}

// A server can remember two grants of a holder, if another server has released the first.
func TestRestoreMovesAHolderToItsLaterSlot(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	first := a.recall()
	a.want("1 y@0 x@1 1", release("x"), acquire("y"), acquire("x"), release("y"))
	second := a.recall()
	a.raw("FLUSHDB")

	a.restore([]any{second[0], first[len(first)-1], second[len(second)-1]})
	a.want("x@1 y@0 z@2", acquire("x"), acquire("y"), acquire("z"))
}

func TestRestoreKeepsRawClientsAwayUntilTheNextCall(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	steps := a.recall()
	a.raw("FLUSHDB")
	a.restore(steps)
	a.wantPermits(0, 1)
	a.info()
	a.wantPermits(2, 1)
}

func TestLateRestoreLeavesTheSlotToItsNewHolder(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	steps := a.recall()
	a.raw("FLUSHDB")
	a.advance(time.Second)
	b.want("y@0", withCapacity("y", 5))

	a.equal(a.restore(steps), semaphore.Number(SlotTaken))
	a.equal(a.info().Capacity, int64(1))
	a.want("1 0", release("y"), release("x"))
}

func TestLateRestoreBringsNoReleasedPermitBack(t *testing.T) {
	for _, lostKeys := range [][]any{{"FLUSHDB"}, {"DEL", ":writes:a"}} {
		a, b := setup(t, 1)
		a.want("x@0", acquire("x"))
		steps := a.recall()
		a.raw(lostKeys...)
		b.restore(steps)
		b.want("1", release("x"))

		a.equal(a.restore(steps), semaphore.Number(0))
		a.want("y@0", acquire("y"))
	}
}

func TestLateRestoreUndoesNoDeletion(t *testing.T) {
	a, b := setup(t, 8)
	steps := a.recall()
	a.raw("FLUSHDB")
	b.restore(steps)
	b.want("1 x@0", semaphore.Delete{}, withCapacity("x", 1))
	a.restore(steps)
	a.want("nil", acquire("y"))
}

func TestRestoreIgnoresTheLimitOnSemaphores(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	steps := a.recall()
	a.raw("FLUSHDB")
	a.raw("ZADD", a.layout.Registries()[0], 1, "deleted")
	a.caller.Limits.MaxSemaphores = 1
	a.equal(a.restore(steps), semaphore.Number(1))
}

func TestRepeatedCallHasTheRecordsOfItsGrants(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	again, err := a.send(a.call)
	a.equal(err, nil)
	a.equal(len(again.Journal.Records), 1)
	a.equal(again.Journal.Records, a.reply.Journal.Records)
}
