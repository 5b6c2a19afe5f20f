package fsm

// maxLinear is the size up to which a holderSet is searched element by element. Most semaphores have few
// holders, and need no index.
const maxLinear = 16

// holderSet holds the grants or the waiters of a semaphore, at most one per holder. It indexes them by holder
// and by deadline.
type holderSet[T member[T]] struct {
	heap     heap[T]
	byHolder *holderIndex[T] // nil while there are few
}

func (c *holderSet[T]) len() int { return len(c.heap) }

// first returns the member with the earliest deadline. The set must not be empty.
func (c *holderSet[T]) first() T { return c.heap[0] }

// find returns the member of a holder, or nil.
func (c *holderSet[T]) find(holder string) (none T) {
	if c.byHolder != nil {
		return c.byHolder.find(holder)
	}
	for _, x := range c.heap {
		if x.holder() == holder {
			return x
		}
	}
	return none
}

func (c *holderSet[T]) add(x T) {
	c.heap.push(x)
	if c.byHolder != nil {
		c.byHolder.put(x)
		return
	}
	if len(c.heap) > maxLinear {
		c.byHolder = newHolderIndex[T]()
		for _, x := range c.heap {
			c.byHolder.put(x)
		}
	}
}

func (c *holderSet[T]) remove(x T) {
	c.heap.remove(x)
	switch {
	case c.byHolder == nil:
	case len(c.heap) <= maxLinear/2:
		c.byHolder = nil
	default:
		c.byHolder.remove(x.holder())
	}
}

// replace replaces x by its copy.
func (c *holderSet[T]) replace(x, copied T) {
	c.heap.set(int(*x.heapIndex()), copied)
	if c.byHolder != nil {
		c.byHolder.put(copied)
	}
}
