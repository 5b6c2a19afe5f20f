package limit

import (
	"container/list"
	"sync"
	"time"
)

// ConnsConfig configures a [Conns].
type ConnsConfig struct {
	// Max limits the connections, and MaxPinned the pinned ones among them.
	Max, MaxPinned int
	// Grace is how long a new connection is safe from eviction, unless it is used before.
	Grace time.Duration
	// OnEvict, if set, is called for each eviction. It must not block.
	OnEvict func()
}

// Conns limits the connections of a port. It is safe for concurrent use, and so are its slots.
//
// At the limit, the greediest client pays. Conns takes the user with the most evictable connections, then that user's
// address with the most, and evicts its least recently used connection. All connections without a login count as one
// user. So a flood of them evicts only its own once it outnumbers each user's, and users cannot lock out health probes.
//
// A connection that must not be lost, such as one with a long poll, can be pinned. It is then never evicted.
type Conns struct {
	cfg ConnsConfig

	// Invariant: open <= cfg.Max, and pinned.total <= cfg.MaxPinned.
	// Invariant: each open slot is in exactly one of young, evictable and pinned.
	mu        sync.Mutex
	open      int
	young     list.List // of *Slot, oldest first; evictLocked moves those whose grace has ended to evictable
	evictable ranking
	pinned    tally
}

// Slot is the place of one connection. After an eviction or Remove, its methods do nothing.
type Slot struct {
	conns *Conns
	added time.Time
	abort func()

	// These fields are guarded by Conns.mu.
	client  Client
	state   state
	element *list.Element // in Conns.young, or in a list of Conns.evictable
	lastUse uint64        // see ranking.clock
}

type state int

const (
	removed state = iota
	young
	evictable
	pinned
)

// NewConns returns an empty table.
func NewConns(cfg ConnsConfig) *Conns {
	return &Conns{cfg: cfg, evictable: newRanking(), pinned: newTally()}
}

// Add returns a slot for a connection without a login. If the table is full, it evicts another connection. It returns nil
// if all are pinned or too young for that.
//
// An eviction calls abort, on any goroutine. It must close the connection without blocking, and must not use the table.
func (t *Conns) Add(address string, abort func()) *Slot {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	if t.open >= t.cfg.Max && !t.evictLocked(now) {
		return nil
	}

	s := &Slot{conns: t, added: now, abort: abort, client: Client{Address: address}}
	t.open++
	if t.cfg.Grace > 0 {
		s.moveLocked(young, "")
	} else {
		s.moveLocked(evictable, "")
	}
	return s
}

// evictLocked closes a connection of the greediest client, and reports whether there was one.
func (t *Conns) evictLocked(now time.Time) bool {
	for t.young.Len() > 0 {
		oldest := t.young.Front().Value.(*Slot)
		if now.Sub(oldest.added) < t.cfg.Grace {
			break
		}
		oldest.moveLocked(evictable, oldest.client.User)
	}

	victim := t.evictable.first()
	if victim == nil {
		return false
	}
	victim.removeLocked()
	victim.abort()
	if t.cfg.OnEvict != nil {
		t.cfg.OnEvict()
	}
	return true
}

// Use records that a user has just used the connection. Unless that is pinned, it counts as the user's from now on, and
// is the last of its client's to be evicted.
func (s *Slot) Use(user string) {
	s.conns.mu.Lock()
	defer s.conns.mu.Unlock()
	if s.state == young || s.state == evictable {
		s.moveLocked(evictable, user)
	}
}

// Share limits the pinned connections of one user, and of one of its addresses, to a multiple of the places that are
// still free. Zero means no limit.
//
// This is a dynamic threshold, as for the buffers of a network switch. With a factor of 1, one client can take half of
// the places, and the next one half of the rest. With 9, it can take nine tenths.
type Share struct{ User, Address int }

// Pin protects the connection from eviction, and counts it as the user's. It reports false, and changes nothing, if the
// client has its share.
func (s *Slot) Pin(user string, share Share) bool {
	t := s.conns
	t.mu.Lock()
	defer t.mu.Unlock()

	free := t.cfg.MaxPinned - t.pinned.total
	switch {
	case s.state == removed:
		return false
	case s.state == pinned && s.client.User == user:
		return true
	case s.state == pinned:
		free++ // it gives up the place that it has as another user
	}

	hasShare := func(count, factor int) bool { return factor > 0 && count >= factor*free }
	client := Client{User: user, Address: s.client.Address}
	if free == 0 || hasShare(t.pinned.byUser[user], share.User) || hasShare(t.pinned.byClient[client], share.Address) {
		return false
	}

	s.moveLocked(pinned, user)
	return true
}

// Unpin makes a pinned connection evictable again.
func (s *Slot) Unpin() {
	s.conns.mu.Lock()
	defer s.conns.mu.Unlock()
	if s.state == pinned {
		s.moveLocked(evictable, s.client.User)
	}
}

// Remove frees the slot of a connection that has been closed.
func (s *Slot) Remove() {
	s.conns.mu.Lock()
	defer s.conns.mu.Unlock()
	if s.state != removed {
		s.removeLocked()
	}
}

func (s *Slot) removeLocked() {
	s.moveLocked(removed, "")
	s.conns.open--
}

// moveLocked takes the slot out of the collection for its state, and puts it into that for the next, as a slot of user.
func (s *Slot) moveLocked(next state, user string) {
	t := s.conns
	switch s.state {
	case young:
		t.young.Remove(s.element)
	case evictable:
		t.evictable.remove(s)
	case pinned:
		t.pinned.add(s.client, -1)
	}

	s.state = next
	s.client.User = user
	s.element = nil

	switch next {
	case young:
		s.element = t.young.PushBack(s)
	case evictable:
		t.evictable.add(s)
	case pinned:
		t.pinned.add(s.client, 1)
	}
}

// tally counts connections. Its maps have no entries with the value 0.
type tally struct {
	total    int
	byUser   map[string]int
	byClient map[Client]int
}

func newTally() tally { return tally{byUser: map[string]int{}, byClient: map[Client]int{}} }

func (t *tally) add(c Client, n int) {
	t.total += n

	t.byUser[c.User] += n
	if t.byUser[c.User] == 0 {
		delete(t.byUser, c.User)
	}

	t.byClient[c] += n
	if t.byClient[c] == 0 {
		delete(t.byClient, c)
	}
}
