package batcher

import "slices"

// clientSession is this node's side of a client session (Raft thesis 6.3; fsm.Session is the other side). The
// batcher's lock guards it.
//
// Requests are numbered without gaps, and the state machine applies only the next number. So one rule handles every
// failure: after a leader change or a broken connection, resend all outstanding batches in order.
type clientSession struct {
	// next is the sequence number of the next request.
	next uint64
	// outstanding are the batches whose replies are not known, in the order of their sequence numbers.
	outstanding []*Batch
	// sent is how many of them were sent to the current leader. Invariant: those are outstanding[:sent].
	sent int

	term        uint64 // the current leader's term; never decreases
	appliedTerm uint64 // the term of the last entry that this node has applied
}

// add numbers the requests of a new batch, which becomes the last unsent one.
func (s *clientSession) add(bt *Batch) {
	bt.first = s.next
	s.next += uint64(bt.requests)
	s.outstanding = append(s.outstanding, bt)
}

func (s *clientSession) hasUnsent() bool { return s.sent < len(s.outstanding) }

// sendNext returns the oldest unsent batch, and records that a copy of it goes to the current leader.
func (s *clientSession) sendNext() *Batch {
	bt := s.outstanding[s.sent]
	s.sent++
	bt.term = s.term
	bt.copies++
	return bt
}

// rewind makes all outstanding batches unsent.
func (s *clientSession) rewind() { s.sent = 0 }

// maybeApplied reports whether a copy of an outstanding batch that was already sent may have been applied, or may
// still be.
func (s *clientSession) maybeApplied(bt *Batch) bool {
	// A copy takes effect only in the term in which it was sent. Once this node has applied an entry of a later term,
	// it has seen every entry that could have applied the copy. The batch is still outstanding, so none did.
	return bt.copies > 0 && bt.term >= s.appliedTerm
}

// find returns the outstanding batch that starts at a sequence number, or nil.
func (s *clientSession) find(first uint64) *Batch {
	for _, bt := range s.outstanding {
		if bt.first == first {
			return bt
		}
	}
	return nil
}

// remove removes an outstanding batch. It need not be the oldest, because the leader does not forward very long
// replies, and a follower finds those in its log later.
func (s *clientSession) remove(bt *Batch) {
	i := slices.Index(s.outstanding, bt)
	s.outstanding = slices.Delete(s.outstanding, i, i+1)
	if i < s.sent {
		s.sent--
	}
}

// removeBefore removes and returns the batches whose sequence numbers are below next.
func (s *clientSession) removeBefore(next uint64) (removed []*Batch) {
	for len(s.outstanding) > 0 && s.outstanding[0].first < next {
		oldest := s.outstanding[0]
		s.remove(oldest)
		removed = append(removed, oldest)
	}
	return removed
}
