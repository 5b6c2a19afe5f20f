package conn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/wakeup"
)

// errOvertaken is an unknown outcome: the call has run, but the restore that has begun since does not know of it.
var errOvertaken = errors.New("a roll call has overtaken the reply")

// A GateCommand returns a command that works on a watermark. Its reply has the watermark's previous value, and then the
// fields of a Gate as numbers.
type GateCommand func(watermark string, known int64) []any

// A Gate is the state of what refuses a master's calls while the servers restore lost data; see package script.
type Gate struct {
	Stamp    int64 // of the command
	RollCall int64 // identifies the latest one
	IsClosed bool  // it is still under way
	IsLoss   bool  // it follows lost writes, and not only a silence
	Absent   int64 // how many servers have not answered it
	Restored int64 // the stamp at which the last one that followed lost writes has ended
}

// A touch is one GateCommand.
type touch struct {
	watermark *Watermark
	known     int64 // from before the command was sent; concurrent pipelines may run in any order
	cmd       *redis.IntSliceCmd
}

func addTouch(ctx context.Context, pipe redis.Pipeliner, w *Watermark, command GateCommand) touch {
	known := w.Known()
	cmd := redis.NewIntSliceCmd(ctx, command(w.Key, known)...)
	_ = pipe.Process(ctx, cmd) // only appends
	return touch{watermark: w, known: known, cmd: cmd}
}

// touchNow runs a command on one watermark of the master.
func (m *master) touchNow(ctx context.Context, w *Watermark, command GateCommand) (touch, error) {
	pipe := m.rdb.Pipeline()
	t := addTouch(ctx, pipe, w, command)
	_, err := pipe.Exec(ctx)
	return t, Classify(err)
}

// showsLoss and gate need a touch that has succeeded.
func (t touch) showsLoss() bool { return t.cmd.Val()[0] < t.known }

func (t touch) gate() Gate {
	reply := t.cmd.Val()
	return Gate{Stamp: reply[1], RollCall: reply[2], IsClosed: reply[3] == 1, IsLoss: reply[4] == 1, Absent: reply[5], Restored: reply[6]}
}

// answeredTouches returns the touches that have succeeded. A redirection is no error, because it concerns only one slot.
func answeredTouches(touches []touch) ([]touch, error) {
	var answered []touch
	for _, t := range touches {
		err := t.cmd.Err()
		if err != nil && !isReply(err, "MOVED ", "ASK ", "TRYAGAIN ") {
			return nil, err
		}
		t.watermark.isMoving.Store(err != nil)
		if err == nil {
			answered = append(answered, t)
		}
	}
	return answered, nil
}

// A Check is what a health check has found on a master. It is valid during Options.OnCheck.
type Check struct {
	Gate
	IsFirst   bool // no check of this master has passed so far
	LacksOwn  bool // the master lacks writes that it has acknowledged, or it is another Redis
	IsCalled  bool // the Client has not joined Gate.RollCall
	HasOpened bool // the previous check has found the gate closed, and this one finds it open

	master  *master
	touches []touch // at least one
}

// checkGate calls Options.OnCheck.
func (m *master) checkGate(touches []touch) (Gate, error) {
	if len(touches) == 0 {
		return Gate{}, nil
	}

	gate := touches[len(touches)-1].gate()
	check := &Check{
		Gate:      gate,
		IsFirst:   !m.hasPassed,
		LacksOwn:  slices.ContainsFunc(touches, touch.showsLoss),
		IsCalled:  gate.RollCall != m.joined,
		HasOpened: m.status.Load().isClosed && !gate.IsClosed,
		master:    m,
		touches:   touches,
	}
	if err := m.client.opts.OnCheck(m.ctx, check); err != nil {
		return Gate{}, err
	}
	m.hasPassed = true
	return check.Gate, nil
}

// Owns reports whether the master stores a key.
func (c *Check) Owns(key string) bool { return c.master.owns(key) }

// Gap returns the stamps between which the master has neither kept nor got back any write of the Client.
func (c *Check) Gap() (after, until int64) {
	after = c.Restored
	for _, t := range c.touches {
		after = max(after, t.cmd.Val()[0])
		until = max(until, t.known)
	}
	return after, until
}

// Watermarks returns the keys of the Client's watermarks on the master.
func (c *Check) Watermarks() []string {
	var keys []string
	for _, t := range c.touches {
		keys = append(keys, t.watermark.Key)
	}
	return keys
}

// Join joins the master's roll call, and updates c.Gate. It first calls prepare, at a moment when no call is being
// completed. The calls that are in flight then get an unknown outcome. The command that prepare returns must raise a
// watermark even if that shows a loss.
func (c *Check) Join(ctx context.Context, prepare func() GateCommand) (*RollCall, error) {
	m := c.master
	m.client.deliveryMu.Lock()
	m.client.joins.Add(1)
	command := prepare()
	m.client.deliveryMu.Unlock()

	for _, earlier := range c.touches {
		t, err := m.touchNow(ctx, earlier.watermark, command)
		if err != nil {
			return nil, fmt.Errorf("join a roll call: %w", err)
		}
		// This does not wait for replicas. If one takes over without these writes, the restore must start again.
		if t.showsLoss() {
			t.watermark.Raise(t.gate().Stamp)
		}
		c.Gate = t.gate()
	}
	m.joined = c.RollCall
	return &RollCall{ID: c.RollCall, master: m}, nil
}

// A RollCall is one that the Client has joined on a master.
type RollCall struct {
	ID     int64
	master *master
}

// Answer sends an answer to the roll call. It does nothing if the master has been replaced, because its successor holds
// a roll call of its own.
func (r *RollCall) Answer(ctx context.Context, command GateCommand) error {
	m := r.master
	if m.ctx.Err() != nil {
		return nil
	}
	defer wakeup.Notify(m.recheck) // the gate may be open now, or another roll call may have begun

	w, err := m.usableWatermark()
	if err != nil {
		return err
	}
	_, err = m.touchNow(ctx, w, command)
	return err
}

// CheckGates fails if a watermark shows a loss, or a gate is closed.
func (c *Client) CheckGates(ctx context.Context) error {
	for _, m := range c.listMasters() {
		w, err := m.usableWatermark()
		if errors.Is(err, errNoWatermark) && len(m.watermarks()) == 0 {
			continue // it stores none of our keys
		}
		if err != nil {
			return err
		}

		t, err := m.touchNow(ctx, w, c.opts.Touch)
		if err != nil {
			return err
		}
		if t.showsLoss() || t.gate().IsClosed {
			return errRestoring
		}
	}
	return nil
}
