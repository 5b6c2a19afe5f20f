package fsm

import "github.com/semserver/semserver/semaphore"

// operatorCapacity returns the capacity if an operator has set it, and otherwise 0.
func (sem *semState) operatorCapacity() int64 {
	if sem.rec.fromClients {
		return 0
	}
	return sem.rec.capacity
}

func (sem *semState) capacitySource() semaphore.CapacitySource {
	if sem.rec.fromClients {
		return semaphore.CapacityFromClients
	}
	return semaphore.CapacityFromOperator
}

// setCapacity sets an operator's capacity. The caller must call startReview if it may be lower, and grantWaiters.
func (s *State) setCapacity(sem *semState, capacity int64) {
	rec := s.mutable(sem)
	rec.capacity = capacity
	rec.fromClients = false
}
