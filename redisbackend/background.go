package redisbackend

import (
	"slices"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// This file has what the packages upkeep and rawclients need of the workers.

// Do implements upkeep.Workers and rawclients.Workers.
func (p *pool) Do(requests []semaphore.Request, began time.Time) []semaphore.Reply {
	replies := make([]semaphore.Reply, len(requests))
	p.do(requests, replies, began)
	return replies
}

// Queue implements upkeep.Workers. It includes the positions of the waiters that have just hung up.
func (p *pool) Queue(name string) []*script.Op {
	entry, ok := p.byName.Load(name)
	if !ok {
		return nil
	}
	w := entry.(*worker)
	w.mu.Lock()
	defer w.mu.Unlock()

	var steps []*script.Op
	for _, o := range w.waiters {
		step := o.Op
		step.Requeued = true
		step.Arrival = o.wait.arrival
		step.Waited = time.Since(o.wait.began)
		steps = append(steps, &step)
	}
	for _, o := range slices.Concat(w.inFlight, w.pending, w.cleanup.all()) {
		if revoke, ok := o.Request.(script.Revoke); ok && revoke.Arrival > 0 {
			steps = append(steps, &script.Op{Request: revoke})
		}
	}
	return steps
}

// Prepare implements rawclients.Workers.
func (p *pool) Prepare(name string, call *script.Call) error {
	watermark, err := p.watermark(p.caller.Layout.Permits(name))
	if err != nil {
		return err
	}
	call.Number = p.sequence.Add(1)
	call.TokenFloor = p.tokenFloor.Load()
	p.keeper.Guard(name, call, 0, watermark)
	return nil
}

// Follow implements rawclients.Workers. If Redis has deferred the call's operation, the worker finishes what was in its way.
func (p *pool) Follow(name string, reply *script.Reply) {
	p.keeper.Report(name, reply)
	if reply.Unfinished {
		w := p.lock(name)
		defer w.unlockAndSubmit()
		w.requestAdmission()
	}
}

// EndReserving implements rawclients.Workers.
func (p *pool) EndReserving(name string, hasFailed bool) {
	w := p.lock(name)
	defer w.unlockAndSubmit()
	w.reserving = false

	// Call Redis, which gives the reserved permit to a waiter, or drops it. If another is needed, the reply starts the
	// next attempt. Do not call after a failure, or a BLMOVE that keeps failing would cause a busy loop.
	if !hasFailed {
		w.pending = append(w.pending, internalOp(script.Maintain{Key: name}))
	}
}
