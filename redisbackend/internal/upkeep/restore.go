package upkeep

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/mirror"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

// maxSteps is how many steps a call of a restore has. Redis would defer the rest of a full call.
const maxSteps = 250

var errJoined = errors.New("the server has joined another roll call")

// A tally describes what the restorer has done since it last reported.
type tally struct {
	began      time.Time
	isLoss     bool   // a roll call has found lost writes
	lacksOwn   bool   // some were this server's
	lostKeyOf  string // one of the semaphores that have lost a key
	semaphores int
	permits    script.Merged
	waiters    int64
	unrestored int // grants
}

// runRestores restores the marked semaphores, until ctx is done.
func (k *Keeper) runRestores(ctx context.Context) {
	var t tally
	for {
		var retry <-chan time.Time
		if !t.began.IsZero() || k.mirror.HasMarked() {
			retry = time.After(timing.Retry)
		}
		select {
		case <-ctx.Done():
			return
		case <-k.restoreNow:
		case <-retry:
		}

		if t.began.IsZero() {
			t.began = time.Now()
		}
		if err := k.newAttempt(&t).run(ctx); err != nil {
			k.Logger.Debug("restore is interrupted", "error", err) // the health check logs an outage
			continue
		}
		k.reportRestore(t)
		if t.isLoss {
			k.walkAfterRestore()
		}
		t = tally{}
	}
}

func (k *Keeper) reportRestore(t tally) {
	if k.NoRestore || (t.semaphores == 0 && !t.lacksOwn) {
		return
	}
	k.Metrics.RestoredSemaphores.Add(float64(t.semaphores))
	k.Metrics.RestoredPermits.Add(float64(t.permits.Added))
	if t.lostKeyOf != "" {
		k.Logger.Warn("Redis has lost a key of a semaphore, as by an eviction; to remove a semaphore, use `semctl delete NAME --force --yes`",
			"semaphore", t.lostKeyOf)
	}
	k.Logger.Warn("restored the data that Redis had lost", "semaphores", t.semaphores, "permits", t.permits.Added,
		"ended_permits", t.permits.Removed, "waiters", t.waiters, "took_ms", time.Since(t.began).Milliseconds())

	// The tally lacks what other servers have restored first, but the copy has it all.
	if t.isLoss && k.isWhole.Load() {
		semaphores, holders := k.mirror.Count()
		k.LastLoss.Store(&semaphore.Loss{Time: t.began, Semaphores: semaphores, Holders: holders, Unrestored: t.unrestored})
	}
}

// An attempt is one try to restore all that was marked at its start.
type attempt struct {
	*Keeper
	tally *tally

	marked    map[string]mirror.Cause
	rollCalls []rollCall
	loss      mirror.Loss
	joins     int64 // Keeper.joins at its start
}

func (k *Keeper) newAttempt(t *tally) *attempt {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := &attempt{
		Keeper:    k,
		tally:     t,
		marked:    k.mirror.Marked(),
		rollCalls: slices.Clone(k.unanswered),
		loss:      mirror.Loss{Now: k.stamp.Load(), Founded: k.name.founded},
		joins:     k.joins.Load(),
	}
	for _, r := range a.rollCalls {
		a.loss.HasLostWrites = a.loss.HasLostWrites || r.isLoss
		if r.lacksOwn {
			t.lacksOwn = true
			a.loss.GapAfter, a.loss.GapUntil = r.gapAfter, r.gapUntil
		}
	}
	t.isLoss = t.isLoss || a.loss.HasLostWrites

	// A roll call cannot wait for askPeers, so lost keys stay marked for the next attempt.
	if len(a.rollCalls) > 0 {
		maps.DeleteFunc(a.marked, func(_ string, cause mirror.Cause) bool { return cause == mirror.LostKey })
	}
	return a
}

// run restores the semaphores, and then answers the roll calls. Those whose hash slots are being moved stay marked.
func (a *attempt) run(ctx context.Context) error {
	var failure error
	for names := range slices.Chunk(slices.Collect(maps.Keys(a.marked)), walkBatch) {
		a.askPeers(ctx, names)
		a.loss.Heard = a.mirror.Latest()
		states, err := a.registry.states(ctx, names)
		if len(states) == 0 && err != nil {
			return err
		}

		// The semaphores of the other masters need not wait for one that fails.
		failure = errors.Join(err, a.restore(ctx, states), failure)
		if a.Keeper.joins.Load() != a.joins {
			return errJoined
		}
		if failure == nil && len(names) == walkBatch {
			failure = a.answer(ctx, a.rollCalls, false)
		}
	}
	if failure != nil {
		return failure
	}
	return a.answer(ctx, a.rollCalls, true)
}

// askPeers completes the copies of semaphores that have lost a key. In a roll call, each server restores its own.
func (a *attempt) askPeers(ctx context.Context, names []string) {
	lostKeys := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return a.marked[name] != mirror.LostKey })
	if len(lostKeys) == 0 || a.NoRestore {
		return
	}
	a.client.AwaitReplies()
	hasAnswers := a.sharer.ask(lostKeys)
	isOver := func() bool { return hasAnswers() || a.Keeper.joins.Load() != a.joins }

	for beat := range timing.RollCall / timing.Beat {
		if beat > 0 && !isOver() {
			a.sharer.ask(lostKeys) // a server that was subscribing anew has missed the question, or its answer
		}
		ctx, cancel := context.WithTimeout(ctx, timing.Beat)
		await(ctx, isOver)
		cancel()
	}
}

// restore restores the semaphores that need it, given their states in Redis. It unmarks those that are done.
func (a *attempt) restore(ctx context.Context, states map[string]script.State) error {
	var done []string
	var calls []*sideCall
	for name, state := range states {
		a.reportOvertaken(ctx, name, state)
		if steps := a.mirror.Plan(name, state, a.workers.Queue(name), a.loss); len(steps) > 0 {
			calls = append(calls, a.newRestore(name, steps))
		} else {
			done = append(done, name)
		}
	}
	if err := a.unlessJoined(func() { a.mirror.Unmark(done...) }); err != nil {
		return err
	}

	var failure error
	for round := range rounds(calls) {
		err := a.unlessJoined(func() {
			a.client.SendUnconfirmed(ctx, asCalls(round))
			for _, call := range round {
				if err := a.conclude(call); err != nil {
					failure = err
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return failure
}

// unlessJoined runs a step under mu, unless a roll call has marked the semaphores anew.
func (a *attempt) unlessJoined(step func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.Keeper.joins.Load() != a.joins {
		return errJoined
	}
	step()
	return nil
}

// conclude handles a restore that may have ended. It returns an error if the attempt must be repeated.
func (a *attempt) conclude(call *sideCall) error {
	switch {
	case !call.hasEnded(), conn.IsMigrating(call.err):
	case call.err == nil:
		a.mirror.Unmark(call.name)
	case isDamaged(call.err):
		a.Logger.Error("cannot restore a semaphore", "semaphore", call.name, "error", call.err)
		for _, s := range a.mirror.Copy(call.name).Sightings {
			if !s.HasEnded() {
				a.reportUnrestored(call.name, s.Holder(), s.Token, "the semaphore is damaged")
			}
		}
		a.mirror.Forget(call.name)
	default:
		return fmt.Errorf("restore %q: %w", call.name, call.err)
	}
	return nil
}

// reportOvertaken reports the grants that are lost for good, unless their holders have another.
func (a *attempt) reportOvertaken(ctx context.Context, name string, state script.State) {
	for _, s := range a.mirror.Overtaken(name, state, a.loss) {
		if errors.Is(a.client.Redis().ZScore(ctx, a.layout.Holders(name), s.Member).Err(), redis.Nil) {
			a.reportUnrestored(name, s.Holder(), s.Token, "Redis has made later grants without it")
		}
	}
}

func (a *attempt) reportUnrestored(name, holder string, token int64, reason string) {
	a.tally.unrestored++
	a.Metrics.Unrestored.Inc()
	a.Logger.Error("cannot restore a permit, because "+reason+"; stop its holder", "semaphore", name, "holder", holder, "token", token)
}

// newRestore returns the side call that runs the steps of a restore.
func (a *attempt) newRestore(name string, steps []*script.Op) *sideCall {
	call := &sideCall{keeper: a.Keeper, name: name, command: a.Caller.RestoreCommand}
	takeSteps := func() {
		count := 0
		for textBytes := 0; count < min(len(steps), maxSteps) && textBytes < script.MaxTextBytes; count++ {
			textBytes += steps[count].TextBytes()
		}
		call.Ops = steps[:count]
		call.grants = count
	}
	takeSteps()

	call.onReply = func(reply *script.Reply) {
		for _, grant := range reply.Unrestored {
			a.reportUnrestored(name, grant.Holder, grant.Token, "its slot was granted again")
		}
		for _, result := range reply.Results {
			if result.Event || len(steps) == 0 {
				continue // the workers learn of their waits from a resync
			}
			if _, isFirst := steps[0].Request.(script.Begin); isFirst && result.Value == semaphore.Number(0) {
				steps = nil
				continue
			}
			a.count(name, steps[0], result.Value, reply.Journal.Stamp)
			steps = steps[1:]
		}
		call.Admitted = len(steps) > 0 && slices.Contains(call.Ops, steps[0]) // Redis has deferred it
		takeSteps()
	}
	return call
}

// count adds the result of a step to the tally.
func (a *attempt) count(name string, step *script.Op, result any, stamp int64) {
	switch step.Request.(type) {
	case script.Merge:
		merged, _ := result.(script.Merged)
		a.tally.permits.Added += merged.Added
		a.tally.permits.Removed += merged.Removed
	case semaphore.Acquire:
		wasMissing, _ := result.(semaphore.Number)
		a.tally.waiters += int64(wasMissing)
	case script.Finish:
		a.tally.semaphores++
		if a.marked[name] == mirror.LostKey {
			a.tally.lostKeyOf = name
		}
		if a.mirror.Copy(name).After.Exists() {
			a.sharer.addEvent(event{Stamp: stamp, Change: &semaphore.Change{Kind: semaphore.ChangeRedisRestored, Key: name}})
		}
	}
}
