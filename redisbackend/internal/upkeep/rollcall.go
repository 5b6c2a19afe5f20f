package upkeep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
)

// A rollCall is one that this server has joined.
type rollCall struct {
	*conn.RollCall
	isLoss   bool // some server has found lost writes
	lacksOwn bool // this one has

	gapAfter, gapUntil int64 // see mirror.Loss
}

// OnCheck implements conn.Options.OnCheck. It joins the master's roll call, if there is a new one.
func (k *Keeper) OnCheck(ctx context.Context, check *conn.Check) error {
	k.stamp.Store(check.Stamp)
	if check.IsFirst {
		if err := k.checkCrossSlot(ctx, check.Watermarks()); err != nil {
			return err
		}
	}
	if k.NoRestore {
		return nil
	}
	if check.HasOpened && check.IsLoss {
		k.walkAfterRestore() // a walk before now may have missed what a late server has restored
		if check.Absent > 0 {
			k.Logger.Warn("requests go on without some servers, which have not helped to restore the data in time; "+
				"their last grants may be missing", "servers", check.Absent)
		}
	}

	mustJoin := check.LacksOwn || check.IsCalled
	if !mustJoin && !check.Owns(k.layout.Birth()) {
		return nil
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	origin, err := k.name.check(ctx, check.Stamp, check.LacksOwn)
	if err != nil {
		return err
	}
	if origin != otherData {
		k.sharer.data.Store(k.name.current.name)
	}
	if !mustJoin && origin == sameData {
		return nil
	}
	return k.join(ctx, check, origin)
}

// checkCrossSlot fails if Redis would refuse to let a call raise its watermark.
func (k *Keeper) checkCrossSlot(ctx context.Context, watermarks []string) error {
	if len(watermarks) < 2 {
		return nil // all keys of the master that calls can use are in one hash slot
	}
	reason, err := k.client.Redis().Do(ctx, k.Caller.CheckCrossSlot(watermarks[0], watermarks[1])...).Text()
	if errors.Is(err, redis.Nil) || conn.IsMigrating(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("write to another hash slot: %w", err)
	}
	return &conn.RejectedError{Reply: reason + "; this Redis keeps a function to the keys that it declares: use --redis-prefix '{sem}:'"}
}

// join joins a roll call, and hands it to the restorer. The caller holds mu.
func (k *Keeper) join(ctx context.Context, check *conn.Check, origin origin) error {
	if check.LacksOwn {
		k.losses.Add(1)
	}
	if origin == otherData {
		k.Logger.Error("Redis has other data than before, so the server drops its copy and uses that data; check that --redis leads to the right one",
			"url", k.Redis.Target.String(), "born", time.UnixMicro(k.name.current.name))
	} else if check.LacksOwn {
		k.Logger.Error("Redis has lost acknowledged writes; requests wait until the servers have restored them; "+
			"to flush Redis on purpose, stop all servers first, or use --redis-no-restore in tests", "url", k.Redis.Target.String())
	}

	joined, err := check.Join(ctx, func() conn.GateCommand {
		k.joins.Add(1)
		if origin == otherData {
			k.isWhole.Store(false)
			k.sharer.startOver(k.name.current.name)
		}

		join := k.describeJoin(check, origin)
		join.Stamp = k.mirror.MarkAll(func(name string) bool { return check.Owns(k.layout.Permits(name)) })
		return func(watermark string, known int64) []any { return k.Caller.Join(watermark, known, join) }
	})
	wakeup.Notify(k.restoreNow)
	if err != nil {
		return err
	}

	lacksOwn := check.LacksOwn && origin != otherData
	r := rollCall{RollCall: joined, isLoss: lacksOwn || check.IsLoss, lacksOwn: lacksOwn}
	r.gapAfter, r.gapUntil = check.Gap()
	k.unanswered = append(k.unanswered, r)
	if check.IsClosed {
		k.sharer.beginRollCall()
	}
	if origin == otherData {
		wakeup.Notify(k.walkNow)
	}
	return nil
}

// describeJoin decides how long the roll call waits for this server's sake.
func (k *Keeper) describeJoin(check *conn.Check, origin origin) script.Join {
	if k.isWhole.Load() {
		return script.Join{StartsOver: origin == emptied, Wait: timing.RollCall}
	}

	// A new server cannot tell an empty Redis from one that has just lost everything. So the others get time to say so.
	age := time.Duration(check.Stamp-k.name.current.name) * time.Microsecond
	wait := min(max(0, timing.RollCall-age), timing.RollCall)
	return script.Join{StartsOver: origin == emptied || (check.IsFirst && wait > 0), Wait: wait}
}

// answer sends an answer to roll calls. Unless isDone is set, it asks for more time.
func (k *Keeper) answer(ctx context.Context, rollCalls []rollCall, isDone bool) error {
	peers, areAll := k.sharer.peers()
	answer := script.Answer{IsDone: isDone, IsInformed: areAll && k.isWhole.Load(), Peers: peers}

	for _, r := range rollCalls {
		err := r.Answer(ctx, func(watermark string, known int64) []any { return k.Caller.Answer(watermark, known, r.ID, answer) })
		if err != nil {
			return fmt.Errorf("answer a roll call: %w", err)
		}
		if isDone {
			k.mu.Lock()
			k.unanswered = slices.DeleteFunc(k.unanswered, func(other rollCall) bool { return other == r })
			k.mu.Unlock()
		}
	}
	return nil
}
