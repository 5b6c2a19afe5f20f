package mirror

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
)

// maxResting is how many semaphores that have nothing left to lose are remembered at most. They take about 20 MB.
const maxResting = 50_000

// A Mirror has a copy of each semaphore that would be missed if Redis lost it. It is safe for concurrent use, and the
// zero value is empty.
type Mirror struct {
	mu     sync.Mutex
	copies map[string]*semaphoreCopy
	latest int64 // the highest stamp of all journals and walks

	// Invariant: used is the sum of the copies' grantBytes. It may be read without mu.
	// A copy without grants does not count. It outlasts its semaphore, so users could do nothing to make room.
	used atomic.Int64

	// resting has the names of the copies that have had no grants at some time, oldest first.
	resting []string

	// lost has the semaphores whose calls are held back, until they have been compared with Redis.
	lost map[string]Cause
}

// Used returns the size of the copies' grants in bytes.
func (m *Mirror) Used() int64 { return m.used.Load() }

// Count returns how many of the copied semaphores exist, and how many grants they have.
func (m *Mirror) Count() (semaphores, grants int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.copies {
		if c.state.Exists() {
			semaphores++
			grants += c.state.Grants()
		}
	}
	return semaphores, grants
}

// Latest returns the highest stamp that the Mirror has had.
func (m *Mirror) Latest() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

// Apply adds a journal of this server or of another one.
func (m *Mirror) Apply(name string, j *script.Journal) {
	if j.After.Revision() == 0 {
		return // Redis has not even a tombstone
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = max(m.latest, j.Stamp)

	c := m.copies[name]
	if c == nil {
		hadNoGrants := j.Before.Grants() == 0 && j.Before.LastToken() == j.After.LastToken()
		if hadNoGrants && j.After.Exists() && j.After.IsDisposable(j.Stamp) {
			return
		}
		if m.copies == nil {
			m.copies = map[string]*semaphoreCopy{}
		}
		c = new(semaphoreCopy)
		m.copies[name] = c
	}

	before := c.grantBytes
	c.apply(j)
	m.used.Add(c.grantBytes - before)

	if c.state.Grants() == 0 && !c.isResting {
		c.isResting = true
		m.resting = append(m.resting, name)
		m.limitResting()
	}
}

// limitResting bounds the copies that an application leaves behind if it uses each name only once.
func (m *Mirror) limitResting() {
	if len(m.resting) <= maxResting {
		return
	}
	name := m.resting[0]
	m.resting = m.resting[1:]
	if c := m.copies[name]; c != nil {
		c.isResting = false
		if c.state.IsDisposable(m.latest) && m.lost[name] == 0 {
			m.remove(name)
		}
	}
}

func (m *Mirror) remove(name string) {
	if c := m.copies[name]; c != nil {
		m.used.Add(-c.grantBytes)
		delete(m.copies, name)
	}
}

// Copy returns all that is known of a semaphore, as a journal that another Mirror can apply. That is zero if nothing is.
func (m *Mirror) Copy(name string) script.Journal {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.copies[name]; c != nil {
		return c.journal()
	}
	return script.Journal{}
}

// HasRevision reports whether the copy of a semaphore has this revision.
func (m *Mirror) HasRevision(name string, revision int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copies[name]
	return c != nil && c.state.Revision() == revision
}

// Forget drops the copy of a semaphore that cannot be restored.
func (m *Mirror) Forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(name)
	delete(m.lost, name)
}

// Clear drops everything, because it belongs to another Redis.
func (m *Mirror) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copies = nil
	m.latest = 0
	m.resting = nil
	m.lost = nil
	m.used.Store(0)
}

// Outdated returns the semaphores that must be read, given their states in the walk that has begun at a stamp.
func (m *Mirror) Outdated(states map[string]script.State, walk int64) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	for name, state := range states {
		c := m.copies[name]
		if c != nil && state != "" {
			c.listedAt = walk
		}

		isUnknown := c == nil && !state.IsDisposable(walk)
		differs := c != nil && (c.state != state || !c.isInSync())
		if isUnknown || differs {
			names = append(names, name)
		}
	}
	return names
}

// EndWalk ends the walk that has begun at a stamp. It forgets the semaphores that nobody would miss. It returns those
// that should exist, but were not in the registry.
func (m *Mirror) EndWalk(walk int64) (unlisted []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = max(m.latest, walk)
	for name, c := range m.copies {
		switch {
		case m.lost[name] != 0:
		case c.isForgettable(walk):
			m.remove(name)
		case c.state.Exists() && max(c.listedAt, c.seenAt) < walk:
			unlisted = append(unlisted, name)
		}
	}
	return unlisted
}

// isForgettable reports whether the copy has nothing to put back at a stamp, and nothing to keep from coming back.
func (c *semaphoreCopy) isForgettable(now int64) bool {
	age := between(c.seenAt, now)
	if age < timing.MinEnded || c.state.Grants() > 0 {
		return false
	}
	snapshotWouldHarm := !c.state.Exists() || c.lastFree > now
	if snapshotWouldHarm && age < timing.MaxEnded {
		return false
	}
	return c.state.IsDisposable(now)
}

func between(earlier, later int64) time.Duration {
	return time.Duration(later-earlier) * time.Microsecond
}
