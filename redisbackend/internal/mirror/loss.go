package mirror

import (
	"maps"
	"slices"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
)

// A Cause says why a semaphore must be compared with Redis. It is not 0.
type Cause int

// The causes. A later one includes the earlier ones.
const (
	LostKey  Cause = iota + 1 // a call has found that the semaphore lacks a key
	RollCall                  // its master may have lost writes
)

// Mark records that Redis has refused a call on a semaphore as lost.
func (m *Mirror) Mark(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mark(name, LostKey)
}

// MarkAll marks the semaphores of a master that holds a roll call. It returns the highest stamp of their copies.
func (m *Mirror) MarkAll(isOnMaster func(name string) bool) (stamp int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, c := range m.copies {
		if isOnMaster(name) {
			m.mark(name, RollCall)
			stamp = max(stamp, c.seenAt)
		}
	}
	return stamp
}

func (m *Mirror) mark(name string, cause Cause) {
	if m.lost == nil {
		m.lost = map[string]Cause{}
	}
	m.lost[name] = max(m.lost[name], cause)
}

// Unmark lets the calls on semaphores through again.
func (m *Mirror) Unmark(names ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		delete(m.lost, name)
	}
	if len(m.lost) == 0 {
		m.lost = nil // a map does not shrink
	}
}

// Marked returns the semaphores that must be compared with Redis.
func (m *Mirror) Marked() map[string]Cause {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.lost)
}

// HasMarked reports whether Marked has anything.
func (m *Mirror) HasMarked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.lost) > 0
}

// Revision returns script.Call.Revision for a call on a semaphore.
func (m *Mirror) Revision(name string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copies[name]
	switch {
	case m.lost[name] != 0:
		return script.LostRevision
	case c == nil || !c.state.Exists():
		return 0
	default:
		return c.state.Revision()
	}
}

// A Loss is what the server knows about the data that Redis may lack.
type Loss struct {
	Now           int64 // a recent stamp
	HasLostWrites bool  // a roll call has found lost writes
	Founded       int64 // see script.Begin

	// Heard is the result of Latest from before the states were read, or 0. Without a loss, later news is of later calls.
	Heard int64

	// Redis has never had the writes of this server between these stamps.
	GapAfter, GapUntil int64
}

// Overtaken returns the running grants that no restore puts back, although they may not have ended. Redis has never had
// them, and has made a later grant since, as the other side of a partition does.
func (m *Mirror) Overtaken(name string, stored script.State, loss Loss) []script.Sighting {
	if loss.Founded > loss.GapAfter {
		return nil // the restore into such data keeps the grants, or reports them
	}
	if loss.GapAfter >= loss.GapUntil || stored.LastToken() <= loss.GapUntil || stored.AwaitsRestore() {
		return nil
	}
	return slices.DeleteFunc(m.Copy(name).Sightings, func(s script.Sighting) bool {
		return s.HasEnded() || s.FreeAt() < loss.Now || s.GrantedAt() <= loss.GapAfter
	})
}

// Plan returns the steps that restore a marked semaphore, given its state in Redis and the steps for the server's waiters.
// It returns none if Redis has all that the server has.
func (m *Mirror) Plan(name string, stored script.State, queue []*script.Op, loss Loss) []*script.Op {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copies[name]
	if c != nil && stored == "" && m.mayHaveVanished(c, loss) {
		m.remove(name)
		c = nil
	}

	// Even without a copy, a restore makes the remaining keys usable again. And another server's may clear the queue.
	cause := m.lost[name]
	needsQueue := len(queue) > 0 && loss.HasLostWrites
	needsCopy := c != nil && c.addsTo(stored, loss)
	if cause != LostKey && !needsQueue && !needsCopy {
		return nil
	}

	begin := script.Begin{InRollCall: cause == RollCall, Founded: loss.Founded}
	var journal script.Journal
	if c != nil {
		journal = c.journal()
		begin.State = c.state
		begin.Stamp = c.seenAt
		begin.IsInSync = c.isInSync()
	}

	steps := []*script.Op{{Request: begin}}
	for _, sighting := range journal.Sightings {
		steps = append(steps, &script.Op{Request: sighting})
	}
	steps = append(steps, &script.Op{Request: script.Merge{Horizon: journal.Horizon}})
	steps = append(steps, queue...)
	return append(steps, &script.Op{Request: script.Finish{}})
}

// mayHaveVanished reports whether Redis is right to have nothing of a semaphore.
func (m *Mirror) mayHaveVanished(c *semaphoreCopy, loss Loss) bool {
	if c.state.IsDisposable(loss.Now) && between(c.seenAt, m.latest) > timing.MinEnded {
		return true // it was remembered only in case of an old snapshot
	}

	// The server was out of touch for so long that it may have missed a deletion, and then its tombstone.
	return !loss.HasLostWrites && between(max(c.seenAt, c.listedAt), loss.Now) > timing.Tombstone
}

// addsTo reports whether the copy may have something that Redis lacks.
func (c *semaphoreCopy) addsTo(stored script.State, loss Loss) bool {
	if !loss.HasLostWrites && loss.Heard > 0 && c.seenAt > loss.Heard {
		return false
	}
	isCreatedAnew := c.seenAt < loss.Founded && loss.Founded < stored.Revision()
	return isCreatedAnew || c.state.IsAheadOf(stored) || stored.AwaitsRestore()
}
