package upkeep

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

// The size of a round trip of side calls, in grants. Redis needs about 20 ms for a full one.
const (
	maxRound     = 2000
	costOfACall  = 20
	admittedCost = maxRound
)

// A sideCall is a series of calls that reads or restores one semaphore. These bypass the worker, and need no number,
// because it is safe to start over. It implements conn.Call.
type sideCall struct {
	script.Call // the next one, which has no Ops after the last

	keeper  *Keeper
	name    string
	grants  int // about how many the next call works on
	command func(name string, call *script.Call) []any
	// onReply sets the next call. It runs in Done, so the next roll call covers what it keeps of the reply.
	onReply func(*script.Reply)

	watermark *conn.Watermark
	err       error // ends the series
}

func (c *sideCall) hasEnded() bool { return c.err != nil || len(c.Ops) == 0 }

func (c *sideCall) Key() string { return c.keeper.layout.Permits(c.name) }

func (c *sideCall) Args(now int64, watermark *conn.Watermark) []any {
	c.watermark = watermark
	c.keeper.Guard(c.name, &c.Call, now, watermark)
	return c.command(c.name, &c.Call)
}

func (c *sideCall) Done(texts []string, err error) {
	if err != nil {
		c.err = err
		return
	}
	reply, err := c.keeper.parse(c.name, &c.Call, c.watermark, texts)
	if err != nil {
		c.err = err
		return
	}
	c.onReply(reply)
}

// rounds yields the calls to send in each round trip, until all have ended.
func rounds(calls []*sideCall) iter.Seq[[]*sideCall] {
	return func(yield func([]*sideCall) bool) {
		unfinished := slices.Clone(calls)
		for len(unfinished) > 0 {
			count := 0
			for size := 0; count < len(unfinished) && size < maxRound; count++ {
				size += costOfACall + unfinished[count].grants
				if unfinished[count].Admitted {
					size += admittedCost
				}
			}
			if !yield(unfinished[:count]) {
				return
			}
			unfinished = slices.DeleteFunc(unfinished, (*sideCall).hasEnded)
		}
	}
}

func asCalls(round []*sideCall) []conn.Call {
	calls := make([]conn.Call, len(round))
	for i, call := range round {
		calls[i] = call
	}
	return calls
}

// isDamaged reports whether a call has failed because of what one semaphore's keys contain. A retry would fail too.
func isDamaged(err error) bool {
	if rejected, ok := errors.AsType[*conn.RejectedError](err); ok {
		return strings.HasPrefix(rejected.Reply, "WRONGTYPE ") || strings.HasSuffix(rejected.Reply, script.UnknownFormat)
	}
	_, isLuaError := errors.AsType[redis.Error](err)
	return isLuaError || errors.Is(err, script.ErrBadRecord)
}
