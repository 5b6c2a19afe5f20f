package limit

import (
	"container/list"

	"github.com/semserver/semserver/internal/heap"
)

// ranking orders the evictable connections. A flood can come from as many addresses as there are connections, so each
// user has a heap of its addresses. The users are few, and are scanned.
type ranking struct {
	users   map[string]*userSlots   // has no empty entries
	clients map[Client]*clientSlots // has no empty entries
	clock   uint64                  // counts the calls of add, and so orders the slots by their last use
}

// userSlots holds the evictable connections of one user.
type userSlots struct {
	count   int
	clients heap.Heap[*clientSlots] // the greediest first
}

// clientSlots holds the evictable connections of one client.
type clientSlots struct {
	slots list.List // of *Slot, least recently used first
	index int32     // in userSlots.clients
}

func newRanking() ranking {
	return ranking{users: map[string]*userSlots{}, clients: map[Client]*clientSlots{}}
}

// add adds a slot as the most recently used one.
func (r *ranking) add(s *Slot) {
	r.clock++
	s.lastUse = r.clock

	user := r.users[s.client.User]
	if user == nil {
		user = &userSlots{}
		r.users[s.client.User] = user
	}
	user.count++

	if client := r.clients[s.client]; client != nil {
		s.element = client.slots.PushBack(s)
		user.clients.Fix(client)
		return
	}

	client := &clientSlots{}
	s.element = client.slots.PushBack(s)
	r.clients[s.client] = client
	user.clients.Push(client)
}

func (r *ranking) remove(s *Slot) {
	user := r.users[s.client.User]
	user.count--
	if user.count == 0 {
		delete(r.users, s.client.User)
	}

	client := r.clients[s.client]
	if client.slots.Len() > 1 {
		client.slots.Remove(s.element)
		user.clients.Fix(client)
		return
	}
	user.clients.Remove(client)
	delete(r.clients, s.client)
}

// first returns the next slot to evict, or nil if there is none.
func (r *ranking) first() *Slot {
	var greediest *userSlots
	for _, user := range r.users {
		if greediest == nil || user.before(greediest) {
			greediest = user
		}
	}

	if greediest == nil {
		return nil
	}
	return greediest.clients[0].oldest()
}

// before reports whether u loses a connection before other does.
func (u *userSlots) before(other *userSlots) bool {
	if u.count != other.count {
		return u.count > other.count
	}
	return u.clients[0].Before(other.clients[0])
}

// Before reports whether c loses a connection before other does.
func (c *clientSlots) Before(other *clientSlots) bool {
	if c.slots.Len() != other.slots.Len() {
		return c.slots.Len() > other.slots.Len()
	}
	return c.oldest().lastUse < other.oldest().lastUse
}

func (c *clientSlots) oldest() *Slot { return c.slots.Front().Value.(*Slot) }

func (c *clientSlots) HeapIndex() *int32 { return &c.index }
