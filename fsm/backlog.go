package fsm

// One request or one moment can set off any amount of work: a Resize lets 100,000 waiters through, or as many leases
// expire together. So each entry has a work limit, counted in steps, and leaves the rest to the following entries. A step takes a
// few microseconds: it processes a deadline, grants or rejects a waiter, or looks at itemsPerStep waiters or ranges of
// slots. Steps are counted and not timed, so all nodes stop at the same place.
//
// The work that is left over is the backlog. It consists of:
//
//   - deadlines that have passed (expiry.go),
//   - waiters that fit, and queues and groups that must be reviewed after a change of limits (waitqueue.go), and
//   - waiters of a lost process that are not marked yet, and queues that a former suspect has paused (lostnode.go).
//
// A request never waits for the backlog. It works on that of its semaphore while it has steps, and is then executed.
// If some backlog remains, the request sees that the leases and waits of other holders end late, and that their grants
// come late. The deadline of its own holder is always exact; see expireFor. Lower limits apply to every grant at once.
// A higher default for groups applies to a waiting group only when the review reaches its first waiter.

// itemsPerStep is the number of cheap operations, such as looking at a waiter, that count as one step.
const itemsPerStep = 16

// workLimits are the steps that one entry may take. They are part of the rules; see NewestVersion.
type workLimits struct {
	// sweep is for each of the three parts of the sweep.
	sweep int
	// requests is shared by all requests of the entry.
	requests int
	// eachRequest is what a request gets after the others have used that up. It is enough for the usual work, so a busy
	// semaphore does not cause a backlog in quiet ones.
	eachRequest int
}

// stepsPerEntry keeps an entry within about 10 ms for each limit that it reaches.
const stepsPerEntry = 2048

func defaultWorkLimits() workLimits {
	return workLimits{sweep: stepsPerEntry, requests: stepsPerEntry, eachRequest: 8}
}

// sweep works on the backlog. Each part has its own limit, so that none can starve another.
func (s *State) sweep() {
	s.expireRestore()

	s.steps = s.workLimits.sweep
	s.markLostWaiters()

	s.steps = s.workLimits.sweep
	s.expireAbsentees()

	s.steps = s.workLimits.sweep
	for s.steps > 0 && len(s.due) > 0 && s.due[0].next <= s.now {
		sem := s.due[0]
		removed := s.expireNext(sem)
		if s.steps <= 0 && !removed && sem.next <= s.now {
			s.postpone(sem)
		}
	}
}

// postpone moves a semaphore that has reached a work limit behind all others that are due. Otherwise its backlog would
// delay their deadlines until it is gone.
func (s *State) postpone(sem *semState) {
	s.mutable(sem).postponed = s.now
	s.schedule(sem)
}
