// Package heap is a priority queue from which any item can be removed. Unlike container/heap, it is typed.
package heap

import "slices"

// Item is a pointer that can be in one heap at a time.
type Item[T any] interface {
	comparable
	// Before reports whether the item is popped before other.
	Before(other T) bool
	// HeapIndex returns a field that belongs to the heap. It is stale while the item is in none.
	HeapIndex() *int32
}

// Heap is a binary heap with its first item at index 0. The zero value is empty. Only if the order is total is the
// first item independent of the order of insertion.
//
// Invariant: *h[i].HeapIndex() == i.
type Heap[T Item[T]] []T

// Push adds x.
func (h *Heap[T]) Push(x T) {
	*h = append(*h, x)
	h.place(x, len(*h)-1)
}

// Pop removes and returns the first item. The heap must not be empty.
func (h *Heap[T]) Pop() T {
	first := (*h)[0]
	h.Remove(first)
	return first
}

// Remove removes x, and reports whether it was in the heap.
func (h *Heap[T]) Remove(x T) bool {
	at := int(*x.HeapIndex())
	last := len(*h) - 1
	if at > last || (*h)[at] != x {
		return false
	}

	moved := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	if at < last {
		h.place(moved, at)
	}

	// Release memory after the heap has shrunk.
	if size := cap(*h); size > 16 && len(*h) < size/4 {
		*h = append(make(Heap[T], 0, size/2), *h...)
	}
	return true
}

// Fix restores the order after a change of x, which must be in the heap.
func (h Heap[T]) Fix(x T) { h.place(x, int(*x.HeapIndex())) }

// Replace puts a copy in the place of x, which must be in the heap. The copy must have the same place in the order.
func (h Heap[T]) Replace(x, copied T) { h.set(int(*x.HeapIndex()), copied) }

// place moves a vacancy up or down until x belongs there, and fills it with x.
func (h Heap[T]) place(x T, vacancy int) {
	for vacancy > 0 {
		parent := (vacancy - 1) / 2
		if !x.Before(h[parent]) {
			break
		}
		h.set(vacancy, h[parent])
		vacancy = parent
	}

	for child := 2*vacancy + 1; child < len(h); child = 2*vacancy + 1 {
		if child+1 < len(h) && h[child+1].Before(h[child]) {
			child++
		}
		if !h[child].Before(x) {
			break
		}
		h.set(vacancy, h[child])
		vacancy = child
	}
	h.set(vacancy, x)
}

func (h Heap[T]) set(at int, x T) {
	h[at] = x
	*x.HeapIndex() = int32(at)
}
