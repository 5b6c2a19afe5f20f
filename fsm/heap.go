package fsm

// heapItem is an element that tracks its own index in a heap.
type heapItem[T any] interface {
	comparable
	before(other T) bool
	heapIndex() *int32
}

// notInHeap is the index of an element that is in no heap.
const notInHeap = -1

// heap is a binary min-heap, like container/heap but typed. The order must be total, so that the minimum does
// not depend on the order of insertion.
//
// Invariant: *h[i].heapIndex() == i.
type heap[T heapItem[T]] []T

func (h *heap[T]) push(x T) {
	*h = append(*h, x)
	h.up(len(*h) - 1)
}

func (h *heap[T]) remove(x T) {
	at := int(*x.heapIndex())
	*x.heapIndex() = notInHeap

	// The last element fills the hole.
	last := len(*h) - 1
	moved := (*h)[last]
	clear((*h)[last:])
	*h = (*h)[:last]
	if at < last {
		h.set(at, moved)
		h.fix(moved)
	}

	// Release memory after the heap has shrunk.
	if size := cap(*h); size > 16 && len(*h) < size/4 {
		*h = append(make(heap[T], 0, size/2), *h...)
	}
}

// fix restores the order after x has changed.
func (h heap[T]) fix(x T) {
	h.up(int(*x.heapIndex()))
	h.down(int(*x.heapIndex()))
}

func (h heap[T]) set(at int, x T) {
	h[at] = x
	*x.heapIndex() = int32(at)
}

func (h heap[T]) up(at int) {
	x := h[at]
	for at > 0 {
		parent := (at - 1) / 2
		if !x.before(h[parent]) {
			break
		}
		h.set(at, h[parent])
		at = parent
	}
	h.set(at, x)
}

func (h heap[T]) down(at int) {
	x := h[at]
	for {
		child := 2*at + 1
		if child+1 < len(h) && h[child+1].before(h[child]) {
			child++
		}
		if child >= len(h) || !h[child].before(x) {
			break
		}
		h.set(at, h[child])
		at = child
	}
	h.set(at, x)
}
