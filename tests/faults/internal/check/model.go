package check

import (
	"hash/maphash"
	"slices"
	"time"
)

// This file defines the sequential model for porcupine. The model knows all acknowledged grants in advance
// and issues them in token order.
//
// A step takes effect between the latest call of any step so far (state.now) and its own return. A lease may
// expire unobserved at any time after its earliest expiry, unless a later reply shows that it is live.

// step is the model's view of one operation.
type step struct {
	effect     effect
	call       time.Duration
	ret        time.Duration
	rank       int           // index of the grant in token order
	lease      time.Duration // minimum time remaining
	fresh      bool          // for effectGrant: replaces the holder's previous grant
	permits    int64         // for effectFull
	inUse      int64         // for effectCount
	unresolved int64         // permits that unresolved acquires may hold
}

type effect string

const (
	effectGrant      effect = "grant"      // creates the grant
	effectLive       effect = "live"       // the grant is live
	effectRelease    effect = "release"    // ends a live grant
	effectNotLive    effect = "not live"   // the grant has ended
	effectFull       effect = "full"       // too few permits are free
	effectCount      effect = "count"      // reports the permits in use
	effectImpossible effect = "impossible" // invalid in every state
)

// grantInfo describes a grant. It is computed before the search.
type grantInfo struct {
	holder      string
	permits     int64
	slots       []int64
	liveReplies int           // replies that show the grant as live
	endedBy     time.Duration // earliest time at which an unresolved request may have ended it
}

// state is the semaphore between two steps. It is immutable.
type state struct {
	granted int // grants so far
	now     time.Duration
	held    []held // sorted by token
}

// held is a grant that has not been seen to end.
type held struct {
	rank  int
	until time.Duration // earliest expiry
	seen  int           // how many of liveReplies have been linearized
}

// machine steps through the history of one semaphore.
type machine struct {
	capacity   int64
	maxPermits int64 // size of the largest acquire, which may be blocking the queue
	grants     []grantInfo
}

func equal(a, b state) bool {
	return a.granted == b.granted && a.now == b.now && slices.Equal(a.held, b.held)
}

func hash(seed maphash.Seed, s state) uint64 {
	h := maphash.Comparable(seed, s.granted) ^ maphash.Comparable(seed, s.now)
	for _, g := range s.held { // each rank occurs once
		h ^= maphash.Comparable(seed, g)
	}
	return h
}

// next returns the possible states after st, or nil if st is invalid in s.
func (m *machine) next(s state, st step) []state {
	s.now = max(s.now, st.call)
	if s.now > st.ret {
		return nil
	}
	switch st.effect {
	case effectGrant:
		return m.grant(s, st)
	case effectLive:
		return m.observeLive(s, st)
	case effectRelease:
		return m.release(s, st)
	case effectNotLive:
		return m.observeNotLive(s, st)
	case effectFull:
		if m.permits(s.held)+st.unresolved+max(st.permits, m.maxPermits) > m.capacity {
			return []state{s}
		}
	case effectCount:
		if m.minInUse(s, st) <= st.inUse && st.inUse <= m.permits(s.held)+st.unresolved {
			return []state{s}
		}
	}
	return nil
}

func (m *machine) observeLive(s state, st step) []state {
	i := s.find(st.rank)
	if i < 0 {
		return nil
	}
	s.held = slices.Clone(s.held)
	s.held[i].seen++
	s.held[i].until = max(s.held[i].until, s.now+minElapsed(st.lease))
	return []state{s}
}

func (m *machine) release(s state, st step) []state {
	i := s.find(st.rank)
	if i < 0 || s.held[i].seen+1 < m.grants[st.rank].liveReplies {
		return nil
	}
	s.held = slices.Delete(slices.Clone(s.held), i, i+1)
	return []state{s}
}

func (m *machine) observeNotLive(s state, st step) []state {
	if st.rank >= s.granted {
		return nil
	}
	i := s.find(st.rank)
	if i < 0 {
		return []state{s}
	}
	from, mayEnd := m.mayEnd(s.held[i], st.ret)
	if !mayEnd {
		return nil
	}
	s.now = max(s.now, from)
	s.held = slices.Delete(slices.Clone(s.held), i, i+1)
	return []state{s}
}

// mayEnd reports whether h can have ended unobserved by the given time, and how early.
func (m *machine) mayEnd(h held, by time.Duration) (from time.Duration, ok bool) {
	f := m.grants[h.rank]
	from = min(h.until, f.endedBy)
	return from, h.seen == f.liveReplies && from <= by
}

func (s state) find(rank int) int {
	return slices.IndexFunc(s.held, func(h held) bool { return h.rank == rank })
}

func (m *machine) permits(grants []held) int64 {
	var permits int64
	for _, h := range grants {
		permits += m.grants[h.rank].permits
	}
	return permits
}

// minInUse returns how many permits must be in use at st.
func (m *machine) minInUse(s state, st step) int64 {
	var permits int64
	for _, h := range s.held {
		if _, mayEnd := m.mayEnd(h, st.ret); !mayEnd {
			permits += m.grants[h.rank].permits
		}
	}
	return permits
}

// grant issues the next grant. It returns one state for each way to free enough permits.
func (m *machine) grant(s state, st step) []state {
	if st.rank != s.granted {
		return nil // out of token order
	}
	f := m.grants[st.rank]
	var kept []held
	for _, h := range s.held {
		other := m.grants[h.rank]
		same := other.holder == f.holder
		if same && st.fresh && h.seen == other.liveReplies {
			continue
		}
		if !same && !overlap(other.slots, f.slots) {
			kept = append(kept, h)
			continue
		}
		from, mayEnd := m.mayEnd(h, st.ret)
		if !mayEnd {
			return nil
		}
		s.now = max(s.now, from)
	}
	s.granted++
	var all []state
	m.makeRoom(state{s.granted, s.now, kept}, st, 0, func(next state) {
		next.held = append(slices.Clone(next.held), held{st.rank, next.now + minElapsed(st.lease), 0})
		all = append(all, next)
	})
	return all
}

// makeRoom calls found for each combination of expired leases that frees enough permits.
func (m *machine) makeRoom(s state, st step, first int, found func(state)) {
	if m.permits(s.held)+m.grants[st.rank].permits <= m.capacity {
		found(s)
		return
	}
	for i := first; i < len(s.held); i++ {
		from, mayEnd := m.mayEnd(s.held[i], st.ret)
		if !mayEnd {
			continue
		}
		m.makeRoom(state{s.granted, max(s.now, from), slices.Delete(slices.Clone(s.held), i, i+1)}, st, i, found)
	}
}
