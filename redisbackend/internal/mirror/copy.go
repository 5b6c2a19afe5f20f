package mirror

import (
	"slices"

	"github.com/semserver/semserver/redisbackend/internal/script"
)

// A semaphoreCopy is what this server knows of one semaphore. Each part has the stamp of the call that has seen it.
type semaphoreCopy struct {
	state  script.State
	seenAt int64 // the stamp of state, and the highest one in the copy

	// slots has the latest sighting of each slot, with each grant at its lowest one. So the permits bound its size, and
	// not the traffic. An unused element is zero.
	// Invariant: the last element is in use, and an end stays only while the copy is not in sync.
	slots []script.Sighting
	// Invariant: grantBytes is the sum of sizeOf over slots.
	grantBytes int64

	// horizon is the latest time at which slots had exactly the grants that existed. Whatever is missing now, and has a
	// token up to horizon.Token, has ended.
	horizon script.Horizon
	// gapAt is the stamp of the latest journal that did not continue the previous one.
	gapAt int64

	listedAt  int64 // the start of the last walk that has found the semaphore in the registry
	lastFree  int64 // the highest Sighting.FreeAt so far
	isResting bool  // Mirror.resting has its name
}

// sizeOf estimates the bytes of a grant. It is 0 for an end.
func sizeOf(s script.Sighting) int64 {
	const overhead = 96 // the slot itself, spare capacity, and the allocator's rounding
	if s.HasEnded() {
		return 0
	}
	return overhead + int64(len(s.Member)+len(s.Record))
}

// isInSync reports whether the copy had all grants at seenAt.
func (c *semaphoreCopy) isInSync() bool { return c.horizon.Stamp >= c.gapAt }

// apply adds a journal. Journals can come in any order.
func (c *semaphoreCopy) apply(j *script.Journal) {
	knownUntil := c.horizon.Stamp
	if j.Stamp <= knownUntil {
		return
	}

	if j.Stamp > c.seenAt {
		if j.Unaccounted || j.Before != c.state {
			c.gapAt = j.Stamp
		}
		c.state = j.After
		c.seenAt = j.Stamp
	}
	if j.Horizon.Stamp > knownUntil {
		c.horizon = j.Horizon
		c.drop(func(s script.Sighting) bool { return s.Stamp < c.horizon.Stamp })
	}

	for _, s := range j.Sightings {
		s.Stamp = max(s.Stamp, j.Horizon.Stamp) // it still held then
		if s.Stamp > knownUntil {
			c.put(s)
		}
	}

	if c.isInSync() {
		if j.Horizon.Stamp > knownUntil {
			c.drop(script.Sighting.HasEnded)
		}
		c.horizon = script.Horizon{Stamp: c.seenAt, Token: c.state.LastToken()}
	}
	c.trim()
}

// put stores a sighting, unless its slot has a later one.
func (c *semaphoreCopy) put(s script.Sighting) {
	if missing := s.Slot + 1 - len(c.slots); missing > 0 {
		c.slots = append(c.slots, make([]script.Sighting, missing)...)
	}
	if !s.Supersedes(c.slots[s.Slot]) {
		return
	}

	switch {
	case !s.HasEnded():
		c.replace(s.Slot, s)
		c.lastFree = max(c.lastFree, s.FreeAt())
	case c.isInSync():
		c.replace(s.Slot, script.Sighting{}) // the horizon covers it
	default:
		c.replace(s.Slot, s)
	}
}

func (c *semaphoreCopy) drop(isObsolete func(script.Sighting) bool) {
	for slot, s := range c.slots {
		if isObsolete(s) {
			c.replace(slot, script.Sighting{})
		}
	}
}

func (c *semaphoreCopy) replace(slot int, s script.Sighting) {
	c.grantBytes += sizeOf(s) - sizeOf(c.slots[slot])
	c.slots[slot] = s
}

// trim drops the unused slots at the end, and frees the memory of a past peak.
func (c *semaphoreCopy) trim() {
	const spare = 16
	for len(c.slots) > 0 && c.slots[len(c.slots)-1].Token == 0 {
		c.slots = c.slots[:len(c.slots)-1]
	}
	if cap(c.slots) > 4*len(c.slots)+spare {
		c.slots = slices.Clone(c.slots)
	}
}

// journal returns the whole copy, with its sightings by ascending slot.
func (c *semaphoreCopy) journal() script.Journal {
	j := script.Journal{Stamp: c.seenAt, After: c.state, Horizon: c.horizon, Unaccounted: true}
	for _, s := range c.slots {
		if s.Token != 0 {
			s.Stamp = max(s.Stamp, c.horizon.Stamp)
			j.Sightings = append(j.Sightings, s)
		}
	}
	return j
}
