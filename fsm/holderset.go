package fsm

// maxLinear is the size up to which a holderSet is searched element by element. Most semaphores have few
// holders, and a map would raise the cost of each of ten from 220 to 270 bytes (TestHolderTakesLittleMemory).
const maxLinear = 16

// member is an element of a holderSet.
type member[T any] interface {
	heapItem[T]
	holder() string
}

// holderSet holds the grants, the waiters or the absentees of a semaphore, at most one per holder. It indexes them
// by holder and by deadline.
type holderSet[T member[T]] struct {
	heap heap[T]
	// Invariant: byHolder has all members, or is nil while there are at most maxLinear.
	byHolder map[string]T
}

func (set *holderSet[T]) len() int { return len(set.heap) }

// first returns the member with the earliest deadline. The set must not be empty.
func (set *holderSet[T]) first() T { return set.heap[0] }

// find returns the member of a holder, or nil.
func (set *holderSet[T]) find(holder string) T {
	if set.byHolder != nil {
		return set.byHolder[holder]
	}
	for _, x := range set.heap {
		if x.holder() == holder {
			return x
		}
	}
	var none T
	return none
}

func (set *holderSet[T]) add(x T) {
	set.heap.push(x)
	if set.byHolder != nil {
		set.byHolder[x.holder()] = x
		return
	}
	if len(set.heap) > maxLinear {
		set.byHolder = make(map[string]T)
		for _, x := range set.heap {
			set.byHolder[x.holder()] = x
		}
	}
}

func (set *holderSet[T]) remove(x T) {
	set.heap.remove(x)
	delete(set.byHolder, x.holder())

	// Not at maxLinear, or a set of that size would build a map for every other request.
	if len(set.heap) <= maxLinear/2 {
		set.byHolder = nil
	}
}

// replace replaces x by its copy.
func (set *holderSet[T]) replace(x, copied T) {
	set.heap.set(int(*x.heapIndex()), copied)
	if set.byHolder != nil {
		set.byHolder[x.holder()] = copied
	}
}
