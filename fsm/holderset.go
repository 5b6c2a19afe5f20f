package fsm

import (
	"hash/maphash"

	"github.com/semserver/semserver/internal/heap"
)

// maxLinear is the size up to which a holderSet is searched element by element. Most semaphores have few holders. With
// ten holders, a map would raise the memory per holder by about a fifth (TestHolderTakesLittleMemory).
const maxLinear = 16

// member is an element of a holderSet.
type member[T any] interface {
	heap.Item[T]
	holder() string
}

// holderSet holds the grants, the waiters or the absentees of a semaphore, at most one per holder. It finds a member by
// its holder, and keeps the member with the earliest deadline first.
type holderSet[T member[T]] struct {
	heap heap.Heap[T]
	// Invariant: byHolder has all members, or is nil while there are at most maxLinear.
	byHolder *holderIndex[T]
}

func (set *holderSet[T]) len() int { return len(set.heap) }

// first returns the member with the earliest deadline. The set must not be empty.
func (set *holderSet[T]) first() T { return set.heap[0] }

// find returns the member of a holder, or nil.
func (set *holderSet[T]) find(holder string) T {
	if set.byHolder != nil {
		return set.byHolder.find(holder)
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
	set.heap.Push(x)
	if set.byHolder != nil {
		set.byHolder.add(x)
		return
	}
	if len(set.heap) > maxLinear {
		set.byHolder = newHolderIndex[T]()
		for _, x := range set.heap {
			set.byHolder.add(x)
		}
	}
}

func (set *holderSet[T]) remove(x T) {
	set.heap.Remove(x)
	if set.byHolder != nil {
		set.byHolder.remove(x)
	}

	// Drop the index only well below maxLinear. Otherwise a set whose size hovers around maxLinear would rebuild its
	// index all the time.
	if len(set.heap) <= maxLinear/2 {
		set.byHolder = nil
	}
}

// replace replaces x by its copy.
func (set *holderSet[T]) replace(x, copied T) {
	set.heap.Replace(x, copied)
	if set.byHolder != nil {
		set.byHolder.remove(x)
		set.byHolder.add(copied)
	}
}

// holderIndex finds members by holder. It works like a map[string]T, but its keys are hashes of the holder IDs, so the
// map can grow without reading every ID again. With 300,000 holders, that saves a quarter of the time to apply an
// Acquire (BenchmarkManyHolders), and 12 to 18 bytes per holder.
type holderIndex[T member[T]] struct {
	// seed is random, so that clients cannot choose IDs that collide. It affects no result, so replicas still agree.
	seed maphash.Seed
	// Invariant: each member is in exactly one of the two maps.
	byHash shrinkingMap[uint32, T]
	// collided has the few members whose hash was taken when they were added.
	collided map[string]T
}

func newHolderIndex[T member[T]]() *holderIndex[T] {
	return &holderIndex[T]{seed: maphash.MakeSeed(), collided: make(map[string]T)}
}

func (index *holderIndex[T]) hash(holder string) uint32 {
	return uint32(maphash.String(index.seed, holder))
}

// find returns the member of a holder, or nil.
func (index *holderIndex[T]) find(holder string) T {
	var none T
	if x := index.byHash.get(index.hash(holder)); x != none && x.holder() == holder {
		return x
	}
	return index.collided[holder]
}

func (index *holderIndex[T]) add(x T) {
	var none T
	hash := index.hash(x.holder())
	if index.byHash.get(hash) != none {
		index.collided[x.holder()] = x
		return
	}
	index.byHash.set(hash, x)
}

func (index *holderIndex[T]) remove(x T) {
	if _, found := index.collided[x.holder()]; found {
		delete(index.collided, x.holder())
		return
	}
	index.byHash.delete(index.hash(x.holder()))
}
