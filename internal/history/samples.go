package history

import (
	"slices"
	"time"

	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/semaphore"
)

// point is a wire.Sample in less space.
type point struct {
	timeMS   int64
	capacity int64
	inUse    int64
	waiters  int32

	// The rates are valid unless grantsPerSecond is noRates. A flag for that would make a point a fifth larger.
	grantsPerSecond float32
	costPerSecond   float32
	waitMS          float32
}

// noRates marks a point that does not directly follow another, or whose counters have started again.
const noRates = -1

// Sampling returns what makes the exporter add samples from reader to the history, or nil if the history is off.
func (h *History) Sampling(reader metrics.Reader) *metrics.Sampling {
	if !h.isOn() {
		return nil
	}
	return &metrics.Sampling{
		Reader: reader,
		// In Redis mode, every Inspect is a call of the user's Redis, and nobody may ever look at the result.
		InspectSkipped: !h.cfg.RedisMode,
		Next:           h.nextSlot,
		Sampled:        h.addSample,
		Removed:        h.deselect,
	}
}

// deselect records that a semaphore has left the selection.
func (h *History) deselect(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r := h.records[key]; r != nil {
		h.stopSampling(r)
	}
}

// nextSlot returns a channel that receives when the next slot has begun.
func (h *History) nextSlot() <-chan time.Time {
	// The margin keeps a wall clock that is being slowed down from putting two samples into one slot.
	const margin = 10 * time.Millisecond
	slot := time.UnixMilli(h.slotOf(time.Now()))
	return time.After(time.Until(slot.Add(h.cfg.Interval + margin)))
}

// slotOf returns the Unix time in milliseconds that a sample gets if it is read at the time t. It is a multiple of the
// interval, so a chart stays the same when a load balancer switches to another server.
func (h *History) slotOf(t time.Time) int64 {
	return t.UnixMilli() - t.UnixMilli()%h.cfg.Interval.Milliseconds()
}

// addSample records the state of a selected semaphore.
func (h *History) addSample(key string, info *semaphore.Info, readAt time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	r := h.recordOf(key)
	if r.unsampled != nil {
		h.unsampled.Remove(r.unsampled)
		r.unsampled = nil
	}

	p := point{
		timeMS:          h.slotOf(readAt),
		capacity:        info.Capacity,
		inUse:           info.InUse,
		waiters:         int32(info.Waiters),
		grantsPerSecond: noRates,
	}
	if h.continues(r, p) {
		p.setRates(r.info, info, readAt.Sub(r.readAt))
	}
	r.addPoint(p)

	// The messages cannot reveal a server that is never heard. An event gets one interval to arrive.
	if r.isUnexplained {
		r.missedAt = r.readAt
	}
	r.isUnexplained = h.cfg.RedisMode && r.info != nil && r.eventAt.Before(r.readAt) && needsEvent(r.info, info)
	r.info = info
	r.readAt = readAt
}

// needsEvent reports whether two samples differ in a way that only an event explains.
func needsEvent(before, after *semaphore.Info) bool {
	// While requests wait, a sample has the CAPACITY of the next one, which is not in force yet.
	isInForce := after.CapacitySource == semaphore.CapacityFromOperator || before.Waiters+after.Waiters == 0
	if isInForce && before.Capacity != after.Capacity {
		return true
	}
	return before.Settings != after.Settings || before.Paused < after.Paused || before.Counters.Expirations < after.Counters.Expirations
}

// continues reports whether p directly follows the previous sample of r. Across a gap or a restore, the difference between
// their counters is not the rate of one interval. The caller must hold h.mu.
func (h *History) continues(r *record, p point) bool {
	if r.info == nil || !r.readAt.After(h.restoredAt) {
		return false
	}
	return p.timeMS == h.slotOf(r.readAt)+h.cfg.Interval.Milliseconds()
}

// setRates computes the rates from the counters of two samples.
func (p *point) setRates(previous, current *semaphore.Info, elapsed time.Duration) {
	before, after := previous.Counters, current.Counters

	// These counters start again if the semaphore is created again, or restored from a backup.
	restarted := after.Releases < before.Releases || after.WaitTotal < before.WaitTotal || after.WaitTimeouts < before.WaitTimeouts
	waits := current.WaitsEnded - previous.WaitsEnded
	if restarted || waits < 0 {
		return
	}

	// The number of grants can also fall, because a revoked grant is taken back.
	grants := max(0, after.GrantsImmediate+after.GrantsWaited-before.GrantsImmediate-before.GrantsWaited)
	p.grantsPerSecond = float32(float64(grants) / elapsed.Seconds())

	// The total cost falls if the refunds of an interval exceed its estimates.
	cost := max(0, after.CostTotal-before.CostTotal)
	p.costPerSecond = float32(float64(cost) / elapsed.Seconds())

	// WaitTotal also has the waits that were canceled or rejected. Servers of the first release do not count their waits.
	requests := max(after.GrantsImmediate-before.GrantsImmediate+waits, grants+after.WaitTimeouts-before.WaitTimeouts)
	if requests > 0 {
		waited := after.WaitTotal - before.WaitTotal
		p.waitMS = float32(waited.Seconds() * 1000 / float64(requests))
	}
}

// addPoint appends a sample. If there are too many, it drops the oldest.
func (r *record) addPoint(p point) {
	if r.points == nil {
		r.points = make([]point, 0, maxPoints) // append would allocate half as much again
	}

	// The points must stay in order even if the wall clock is set back.
	for len(r.points) > 0 && r.points[len(r.points)-1].timeMS >= p.timeMS {
		r.points = r.points[:len(r.points)-1]
	}
	if len(r.points) == maxPoints {
		r.points = slices.Delete(r.points, 0, 1)
	}
	r.points = append(r.points, p)
}
