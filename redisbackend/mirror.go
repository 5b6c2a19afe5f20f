package redisbackend

import (
	"slices"

	"github.com/semserver/semserver/redisbackend/internal/script"
)

// A mirror is what this server knows of one semaphore, from the journals of its calls. Other servers change the
// semaphore too, so each part has the stamp of the call that has seen it.
type mirror struct {
	state  script.State
	seenAt int64 // the stamp of state, and the highest one in the mirror

	// slots has each grant at its lowest slot. So the permits bound its size, and not the traffic.
	// Invariant: the last element is in use, and an ended grant stays only while the mirror is not in sync.
	slots []slot
	// Invariant: grantBytes is the sum of the sizes of slots.
	grantBytes int64

	// horizon is the latest time at which slots had exactly the grants that existed. Whatever is missing now, and has a
	// token up to horizon.Token, has ended.
	horizon script.Horizon
	// gapAt is the stamp of the latest call that has found changes by others.
	gapAt int64
}

// A slot has the latest grant that is known to have had it. The zero value is unused.
type slot struct {
	seenAt int64
	token  int64
	record script.Record // zero if the grant has ended
}

// size estimates the bytes of the slot's grant. It is 0 if there is none.
func (s slot) size() int64 {
	const overhead = 96 // the slot itself, spare capacity, and the allocator's rounding
	if s.record.IsZero() {
		return 0
	}
	return overhead + int64(s.record.Size())
}

// inSync reports whether the mirror had all grants at seenAt.
func (m *mirror) inSync() bool { return m.horizon.Stamp >= m.gapAt }

// apply adds a journal. The journals of a worker and of a recheck can arrive in any order.
func (m *mirror) apply(j *script.Journal) {
	if j.Stamp <= m.horizon.Stamp {
		return
	}

	if j.Stamp > m.seenAt {
		startsEmpty := j.AllEnded || (j.Before.Grants() == 0 && !j.Unaccounted)
		if startsEmpty {
			clear(m.slots)
			m.slots = m.slots[:0]
			m.grantBytes = 0
			m.gapAt = 0
		}
		if j.Unaccounted || (j.Before != m.state && !startsEmpty) {
			m.gapAt = j.Stamp
		}
		m.state = j.After
		m.seenAt = j.Stamp
	}

	for _, record := range j.Records {
		fence := record.Fence()
		if s := m.slot(fence.Slot); j.Stamp >= s.seenAt {
			m.replace(s, slot{seenAt: j.Stamp, token: fence.Token, record: record})
		}
	}

	// A later grant of the same call may have the slot already.
	for _, fence := range j.Ended {
		s := m.slot(fence.Slot)
		switch {
		case fence.Token < s.token:
		case m.inSync():
			m.replace(s, slot{})
		default:
			m.replace(s, slot{seenAt: j.Stamp, token: fence.Token})
		}
	}

	if m.inSync() {
		m.horizon = script.Horizon{Stamp: m.seenAt, Token: m.state.LastToken()}
	}
	m.trim()
}

// slot returns an element of m.slots, which it extends if necessary.
func (m *mirror) slot(number int) *slot {
	if missing := number + 1 - len(m.slots); missing > 0 {
		m.slots = append(m.slots, make([]slot, missing)...)
	}
	return &m.slots[number]
}

// replace overwrites an element of m.slots.
func (m *mirror) replace(old *slot, s slot) {
	m.grantBytes += s.size() - old.size()
	*old = s
}

// trim drops the unused slots at the end, and frees the memory of a past peak.
func (m *mirror) trim() {
	const spare = 16
	for len(m.slots) > 0 && m.slots[len(m.slots)-1].token == 0 {
		m.slots = m.slots[:len(m.slots)-1]
	}
	if cap(m.slots) > 4*len(m.slots)+spare {
		m.slots = slices.Clone(m.slots)
	}
}

// completeRecall records that the journals since start have included all grants that existed then.
func (m *mirror) completeRecall(start script.Horizon) {
	if start.Stamp <= m.horizon.Stamp {
		return
	}
	m.horizon = start
	if m.inSync() {
		m.horizon = script.Horizon{Stamp: m.seenAt, Token: m.state.LastToken()}
	}

	for i, s := range m.slots {
		isNeedlessEnd := s.record.IsZero() && m.inSync()
		if s.seenAt < start.Stamp || isNeedlessEnd {
			m.replace(&m.slots[i], slot{})
		}
	}
	m.trim()
}

// sightings returns the grants and the ends that the mirror knows, by ascending slot.
func (m *mirror) sightings() []script.Sighting {
	var sightings []script.Sighting
	for number, s := range m.slots {
		if s.token == 0 {
			continue
		}
		sightings = append(sightings, script.Sighting{
			Record: s.record,
			Fence:  script.Fence{Token: s.token, Slot: number},
			Stamp:  max(s.seenAt, m.horizon.Stamp),
		})
	}
	return sightings
}
