package script

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

// semaphoreCopy is what a server knows of the semaphore.
type semaphoreCopy struct {
	begin     Begin
	sightings []Sighting
	horizon   Horizon
}

// read returns a copy of what Redis has now.
func (s *server) read() semaphoreCopy {
	s.Helper()
	known := s.readUnlessLost(noCopy)
	s.equal(known.begin.IsInSync, true)
	return known
}

// readUnlessLost is read, but returns an earlier copy if the semaphore must be restored.
func (s *server) readUnlessLost(earlier semaphoreCopy) semaphoreCopy {
	s.Helper()
	var known semaphoreCopy
	for cursor := int64(0); ; {
		call := Call{Ops: []*Op{{Request: Read{Cursor: cursor}}}, Watermark: s.call.Watermark}
		reply, err := s.sendCommand(s.caller.ReadCommand("k", &call), call.Ops)
		if errors.Is(err, ErrLost) {
			return earlier
		}
		s.equal(err, nil)

		journal := reply.Journal
		if cursor == 0 {
			known.begin = Begin{State: journal.After, Stamp: journal.Stamp, IsInSync: true}
			known.horizon = Horizon{Stamp: journal.Stamp, Token: journal.After.LastToken()}
		}
		known.sightings = append(known.sightings, journal.Sightings...)

		cursor = int64(reply.Results[0].Value.(semaphore.Number))
		if cursor == 0 {
			return known
		}
	}
}

func (c semaphoreCopy) steps(inRollCall bool, queue ...any) []any {
	c.begin.InRollCall = inRollCall
	steps := []any{c.begin}
	for _, sighting := range c.sightings {
		steps = append(steps, sighting)
	}
	return slices.Concat(steps, []any{Merge{c.horizon}}, queue, []any{Finish{}})
}

// restore restores copies in one roll call, and waits for its end.
func (s *server) restore(copies ...semaphoreCopy) {
	s.Helper()
	for _, known := range copies {
		s.equal(s.runSteps(known.steps(true)...), nil)
	}
	s.advance(timing.RollCall)
}

// mend restores a semaphore that has lost a key.
func (s *server) mend(known semaphoreCopy) {
	s.Helper()
	s.equal(s.runSteps(known.steps(false)...), nil)
}

// persist is complete, but mends the semaphore if that is needed.
func (s *server) persist(known semaphoreCopy, requests ...any) (results []Result) {
	s.Helper()
	for range 100 {
		reply, err := s.send(s.nextCall(requests[len(results):]...))
		if errors.Is(err, ErrLost) {
			s.mend(known)
			continue
		}
		s.equal(err, nil)
		results = append(results, slices.DeleteFunc(reply.Results, func(r Result) bool { return r.Event })...)
		if len(results) == len(requests) && !reply.Unfinished {
			return results
		}
	}
	s.Fatal("the restores never end")
	return nil
}

// runSteps runs steps of a restore until they are done, or a call fails. s.reply gets all that was not restored.
func (s *server) runSteps(steps ...any) error {
	s.Helper()
	s.reply = new(Reply)
	for len(steps) > 0 {
		call := Call{Deadline: math.MaxInt64, Admitted: true, Watermark: s.call.Watermark}
		for _, step := range steps[:min(len(steps), MaxOps)] {
			call.Ops = append(call.Ops, &Op{Request: step})
		}
		reply, err := s.sendCommand(s.caller.RestoreCommand("k", &call), call.Ops)
		if err != nil {
			return err
		}
		s.reply.Unrestored = append(s.reply.Unrestored, reply.Unrestored...)

		for _, result := range reply.Results {
			if _, isFirst := steps[0].(Begin); isFirst && result.Value == semaphore.Number(0) {
				return nil
			}
			if !result.Event {
				steps = steps[1:]
			}
		}
	}
	return nil
}

// snapshot returns a function that takes Redis back to this moment, as a restart from a snapshot does.
func (f *fixture) snapshot() (restart func()) {
	dumps := map[any]any{}
	for _, key := range f.raw("KEYS", "*").([]any) {
		dumps[key] = f.raw("DUMP", key)
	}
	return func() {
		f.raw("FLUSHALL")
		f.loadLibrary()
		for key, dump := range dumps {
			f.raw("RESTORE", key, 0, dump)
		}
	}
}

func (f *fixture) scores() any { return f.raw("ZRANGE", "k:holders", 0, -1, "WITHSCORES") }

func TestRestoresMergeInAnyOrder(t *testing.T) {
	a, b := setup(t, 8)
	a.want("ended@0 renewed@1 shortened@2", acquire("ended"), acquire("renewed"), semaphore.Acquire{Holder: "shortened", Permits: 1, Lease: time.Hour})
	older := a.read()
	restart := a.snapshot()
	a.advance(time.Second)
	b.do(release("ended"), resize(4), semaphore.Renew{Holder: "renewed", Lease: time.Hour},
		semaphore.Renew{Holder: "shortened", Lease: 10 * time.Minute}, semaphore.Acquire{Holder: "new", Permits: 1, Lease: time.Hour})
	newer := b.read()

	want := a.scores()
	for _, lose := range []func(){restart, func() { a.raw("FLUSHDB") }} {
		for _, order := range [][]semaphoreCopy{{older, newer}, {newer, older}, {newer, older, newer, older}} {
			lose()
			a.restore(order...)
			a.equal(a.scores(), want)
			a.want("last@3 nil 1", acquire("last"), acquire("too many"), release("last"))
			a.checkKeys()
		}
	}
}

func TestResetSurvivesALoss(t *testing.T) {
	a, b := setup(t, 4)
	a.do(semaphore.Delete{}, withCapacity("before the resize", 2), resize(4), withCapacity("after the resize", 2))
	older := a.read()
	restart := a.snapshot()
	a.advance(time.Millisecond)
	b.do(semaphore.Resize{Reset: true}, withCapacity("after the reset", 3))
	newer := b.read()

	for _, lose := range []func(){restart, func() { a.raw("FLUSHDB") }} {
		for _, order := range [][]semaphoreCopy{{newer}, {older, newer}, {newer, older}} {
			lose()
			a.restore(order...)
			a.want("nil 1 1 x@0 y@1 nil", withCapacity("x", 9), release("before the resize"), release("after the resize"),
				withCapacity("x", 9), withCapacity("y", 9), withCapacity("z", 9))
			a.want("1 z@2 more@3", release("after the reset"), withCapacity("z", 9), withCapacity("more", 9))
			a.checkKeys()
		}
	}
}

func TestOlderSightingDoesNotProlongALeaseThatRedisKnowsToBeShortened(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 1, Lease: time.Hour})
	older := a.read()
	a.advance(time.Millisecond)
	b.do(semaphore.Renew{Holder: "x", Lease: time.Minute})

	want := a.scores()
	a.restore(older)
	a.equal(a.scores(), want)
}

// withHole returns the copies of two servers that have each missed the other's last grant.
func withHole(a, b *server) (first, second semaphoreCopy) {
	before := a.read()
	a.want("x@0", acquire("x"))
	first = a.read()
	a.advance(time.Millisecond)
	b.want("y@1", acquire("y"))
	j := b.reply.Journal
	return first, semaphoreCopy{begin: Begin{State: j.After, Stamp: j.Stamp}, sightings: j.Sightings, horizon: before.horizon}
}

// Redis crashes after each step of the first server, and keeps what that has written.
func TestCrashDuringARestoreLosesNoGrant(t *testing.T) {
	a, b := setup(t, 2)
	first, second := withHole(a, b)
	want := a.scores()

	steps := second.steps(true)
	for done := 1; done <= len(steps); done++ {
		a.raw("FLUSHDB")
		a.equal(b.runSteps(steps[:done]...), nil)
		a.snapshot()()
		if done < len(steps) {
			a.wantLost(acquire("early"))
		}

		a.advance(timing.Takeover)
		a.restore(first, second)
		a.equal(a.scores(), want)
		a.want("nil", acquire("third"))
		a.now = a.now.Add(-timing.Takeover - timing.RollCall) // or the leases would end
	}
}

func TestRestoreStartsOverIfAnythingElseHasChangedTheSemaphore(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	known := a.read()
	steps := known.steps(true)
	a.raw("FLUSHDB")
	a.equal(a.runSteps(steps[:2]...), nil)

	// Another version has a gate and statements of its own. It waits for a restore that is under way.
	b.caller.Database = 1
	b.equal(b.runSteps(steps...), ErrLate)
	b.advance(timing.Takeover)
	b.equal(b.runSteps(steps...), nil)

	a.equal(a.runSteps(steps[2:]...), ErrLate)
}

// A server can know two grants of a holder, if it has missed the release of the first.
func TestRestoreMovesAHolderToItsLaterSlot(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	first := a.read()
	a.want("1 y@0 x@1 1", release("x"), acquire("y"), acquire("x"), release("y"))
	second := a.read()
	second.sightings = append(first.sightings, second.sightings...)
	second.horizon = first.horizon
	a.raw("FLUSHDB")

	a.restore(second)
	a.want("x@1 y@0 z@2", acquire("x"), acquire("y"), acquire("z"))
}

func TestRestoreMovesAGrantIntoQuarantine(t *testing.T) {
	a, _ := setup(t, 1)
	a.do(withQuarantine(time.Hour), acquire("x"))
	restart := a.snapshot()
	a.do(semaphore.Renew{Holder: "x", Lease: time.Minute})
	a.advance(2 * time.Minute)
	a.info()
	known := a.read()
	want := a.scores()

	restart()
	a.restore(known)
	a.equal(a.scores(), want)
}

func TestRestoreKeepsRawClientsAwayUntilTheNextCall(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	known := a.read()
	a.raw("FLUSHDB")
	a.restore(known)
	a.wantPermits(0, 1)
	a.info()
	a.wantPermits(2, 1)
}

func TestRestoreLeavesNoKeyOfItsOwn(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	keys := func() any {
		return a.raw("EVAL", "local keys = redis.call('KEYS', '*') table.sort(keys) return keys", 0)
	}
	want := keys()
	known := a.read()
	a.raw("FLUSHDB")
	a.restore(known)
	a.info()
	a.equal(keys(), want)
}

func TestRestoreIntoFoundedDataKeepsItsHoldersAndTheOldSettings(t *testing.T) {
	a, founder := setup(t, 2)
	a.do(semaphore.Create{Capacity: 2, MinToken: semaphore.MaxMinToken})
	a.want("x@0 y@1", acquire("x"), acquire("y"))
	old := a.read()
	a.raw("FLUSHDB")
	a.advance(time.Second)
	old.begin.Founded = a.now.UnixMicro()
	a.advance(time.Second)
	founder.want("new@0", withCapacity("new", 5))
	young := founder.read()

	a.equal(founder.runSteps(young.steps(true)...), nil)
	a.equal(a.runSteps(old.steps(true)...), nil)
	a.equal(len(a.reply.Unrestored), 1)
	a.equal(a.reply.Unrestored[0].Holder, "x")
	a.restore(young)

	a.equal(a.info().Capacity, int64(2))
	a.want("1 1 0", release("new"), release("y"), release("x"))
}

func TestLateRestoreAddsItsLastGrantUnlessRedisHasMadeALaterOne(t *testing.T) {
	for isUsed, want := range map[bool]string{false: "1", true: "0"} {
		a, b := setup(t, 2)
		early := b.read()
		a.want("x@0", acquire("x"))
		late := a.read()
		a.raw("FLUSHDB")
		b.restore(early)
		b.info()
		if isUsed {
			b.want("y@0", acquire("y"))
		}

		a.restore(late)
		a.want(want, release("x"))
		a.equal(a.info().InUse == 1, isUsed)
	}
}

func TestLateRestoreBringsNoReleasedPermitBack(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	known := a.read()
	a.raw("FLUSHDB")
	b.restore(known)
	b.want("1", release("x"))

	a.restore(known)
	a.want("y@0", acquire("y"))
}

func TestLateRestoreUndoesNoDeletion(t *testing.T) {
	for _, isCreatedAgain := range []bool{false, true} {
		a, b := setup(t, 8)
		a.want("old@0", acquire("old"))
		known := a.read()
		a.raw("FLUSHDB")
		b.restore(known)
		b.want("1", semaphore.Delete{Force: true})
		want := "NOSEM"
		if isCreatedAgain {
			b.want("x@0", withCapacity("x", 1))
			want = "nil"
		}

		a.restore(known)
		a.want("0 "+want, release("old"), acquire("y"))
	}
}

func TestLateDeletionEndsNoLaterGrant(t *testing.T) {
	a, b := setup(t, 1)
	early := b.read()
	a.want("1", semaphore.Delete{})
	late := a.read()
	a.raw("FLUSHDB")
	b.restore(early)
	b.want("x@0", acquire("x"))

	a.restore(late)
	a.want("nil", acquire("y"))
}

func TestRestoreIgnoresTheLimitOnSemaphores(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	known := a.read()
	a.raw("FLUSHDB")
	a.raw("ZADD", a.layout.Registries()[0], 1, "deleted")
	a.caller.Limits.MaxSemaphores = 1
	a.restore(known)
	a.want("1", release("x"))
}

func TestStateIsAheadOfAllEarlierOnes(t *testing.T) {
	a, _ := setup(t, 2)
	states := []State{"", a.read().begin.State}
	for _, request := range []any{ // all in one millisecond
		acquire("x"), semaphore.Renew{Holder: "x"}, release("x"), resize(3), acquire("y"),
		semaphore.Delete{Force: true}, withCapacity("z", 1),
	} {
		a.do(request)
		states = append(states, a.reply.Journal.After)
	}

	for i, earlier := range states {
		for j, later := range states {
			if got := later.IsAheadOf(earlier); got != (j > i) {
				t.Errorf("state %d is ahead of state %d: got %v", j, i, got)
			}
		}
	}
}

func TestRepeatedCallHasTheRecordsOfItsGrants(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	again, err := a.send(a.call)
	a.equal(err, nil)
	a.equal(len(again.Journal.Sightings), 1)
	a.equal(again.Journal.Sightings, a.reply.Journal.Sightings)
}
