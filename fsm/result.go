package fsm

import "github.com/semserver/semserver/semaphore"

// Result is the outcome of applying an entry. Its fields are in the order in which to handle them.
type Result struct {
	Stale        bool          // the entry was proposed in another term and changed nothing
	TermStart    *TermStart    // set if the entry is a term start
	Disconnected []uint64      // processes that were declared lost or replaced
	Batches      []BatchResult // the executed batches of wanted processes
	Missing      []uint64      // processes with a batch that was refused because of a gap or a missing session
	Events       []Event       // the waits of wanted processes that ended
}

// BatchResult is the replies to one section of a batch: Replies[i] answers ticket First+i.
type BatchResult struct {
	Process, First uint64
	Replies        []semaphore.Reply
}

// wants says whether replies and events of an incarnation are to be produced.
func (s *State) wants(process uint64) bool { return s.wanted != nil && s.wanted(process) }

// notify answers a request that stood in line. An orphan is not told anything: its node learns first
// that it was given up, and asks again (Rejoin).
func (s *State) notify(w *waiter, reply semaphore.Reply) {
	if !w.disconnected() && s.wants(w.ticket.Process) {
		s.events = append(s.events, Event{w.ticket, reply})
	}
}

// yes and no are the replies 1 and 0.
func yes() semaphore.Reply { return semaphore.Reply{Value: semaphore.Number(1)} }
func no() semaphore.Reply  { return semaphore.Reply{Value: semaphore.Number(0)} }

// reject is the reply that says what was wrong, and that nothing was changed.
func reject(err *semaphore.Error) semaphore.Reply { return semaphore.Reply{Err: err} }

// grantSlabSize is how many replies share an allocation: many, since there is one for each grant, and few,
// since one that is kept keeps all of them.
const grantSlabSize = 32

// describe is a grant as its holder is told of it.
func (s *State) describe(g *grant, ticket semaphore.Ticket, replayed bool) *semaphore.Grant {
	if len(s.grantSlab) == 0 {
		s.grantSlab = make([]semaphore.Grant, grantSlabSize)
	}
	reply := &s.grantSlab[0]
	s.grantSlab = s.grantSlab[1:]
	*reply = semaphore.Grant{
		Holder: g.holder(), Token: g.token, Slots: g.slots(),
		Lease: remaining(g.end, s.now), Replayed: replayed, Ticket: ticket,
	}
	return reply
}

// grantReply is the reply that tells the asker of a grant.
func (s *State) grantReply(g *grant, replayed bool) semaphore.Reply {
	if !s.replies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: s.describe(g, s.ticket, replayed)}
}
