package fsm

import "hash/maphash"

// The sizes of a holderIndex's tables are powers of two. The largest still splits within microseconds.
const (
	minTable = 32
	maxTable = 1024 // a power of two, as all sizes are
)

// member is an element of a holderSet.
type member[T any] interface {
	heapItem[T]
	holder() string
}

// holderIndex is a hash table keyed by holder. Like Go's map it uses extendible hashing, so it never rehashes
// everything at once. Unlike Go's map it stores hashes instead of keys, which saves memory and the cache
// misses of a split. The random seed resists hash flooding and affects no result.
type holderIndex[T member[T]] struct {
	seed   maphash.Seed
	bits   int
	tables []*table[T] // by the high bits of the hash; adjacent entries can share a table
}

// table is a hash table with linear probing, indexed by the low bits of the hash.
type table[T member[T]] struct {
	bits    int      // number of high bits that its hashes share
	n       int      // members
	hashes  []uint32 // 0 marks an empty bucket
	members []T
}

func newHolderIndex[T member[T]]() *holderIndex[T] {
	return &holderIndex[T]{seed: maphash.MakeSeed(), tables: []*table[T]{newTable[T](minTable, 0)}}
}

func newTable[T member[T]](size, bits int) *table[T] {
	return &table[T]{bits: bits, hashes: make([]uint32, size), members: make([]T, size)}
}

// find returns the member of a holder, or nil.
func (x *holderIndex[T]) find(holder string) T {
	hash := x.hash(holder)
	t := x.table(hash)
	return t.members[t.search(hash, holder)]
}

// put adds a member, or replaces the one with the same holder.
func (x *holderIndex[T]) put(m T) {
	hash := x.hash(m.holder())
	t := x.table(hash)
	at := t.search(hash, m.holder())
	if t.hashes[at] != 0 {
		t.members[at] = m
		return
	}
	if t.n < len(t.hashes)/4*3 {
		t.set(at, hash, m)
		return
	}
	x.grow(t, hash)
	x.put(m)
}

func (x *holderIndex[T]) remove(holder string) {
	hash := x.hash(holder)
	t := x.table(hash)
	if i := t.search(hash, holder); t.hashes[i] != 0 {
		t.delete(i)
	}
}

// hash is never 0.
func (x *holderIndex[T]) hash(holder string) uint32 {
	return max(1, uint32(maphash.String(x.seed, holder)))
}

func (x *holderIndex[T]) table(hash uint32) *table[T] { return x.tables[hash>>(32-x.bits)] }

// grow doubles a small table or splits a large one.
func (x *holderIndex[T]) grow(t *table[T], hash uint32) {
	if size := len(t.hashes); size < maxTable {
		larger := newTable[T](2*size, t.bits)
		t.move(func(uint32) *table[T] { return larger })
		*t = *larger
		return
	}
	if t.bits == x.bits {
		doubled := make([]*table[T], 0, 2*len(x.tables))
		for _, t := range x.tables {
			doubled = append(doubled, t, t)
		}
		x.tables = doubled
		x.bits++
	}
	// Filling two new tables is cheaper than deleting half of the members.
	halves := [2]*table[T]{newTable[T](len(t.hashes), t.bits+1), newTable[T](len(t.hashes), t.bits+1)}
	t.move(func(hash uint32) *table[T] { return halves[hash>>(31-t.bits)&1] })
	part := x.tables[hash>>(32-t.bits)<<(x.bits-t.bits):][:1<<(x.bits-t.bits)]
	for i := range part {
		part[i] = halves[2*i/len(part)]
	}
}

// search returns the bucket of a holder, or the empty bucket where it belongs.
func (t *table[T]) search(hash uint32, holder string) int {
	for at := t.home(hash); ; at = t.next(at) {
		if t.hashes[at] == 0 || t.hashes[at] == hash && t.members[at].holder() == holder {
			return at
		}
	}
}

func (t *table[T]) home(hash uint32) int { return int(hash) & (len(t.hashes) - 1) }
func (t *table[T]) next(at int) int      { return (at + 1) & (len(t.hashes) - 1) }

// distance returns the number of probes from one bucket to another.
func (t *table[T]) distance(from, to int) int { return (to - from) & (len(t.hashes) - 1) }

func (t *table[T]) set(at int, hash uint32, m T) {
	t.hashes[at], t.members[at] = hash, m
	t.n++
}

// delete empties a bucket by backward-shift deletion.
func (t *table[T]) delete(at int) {
	for next := t.next(at); t.hashes[next] != 0; next = t.next(next) {
		if t.distance(t.home(t.hashes[next]), next) >= t.distance(at, next) {
			t.hashes[at], t.members[at] = t.hashes[next], t.members[next]
			at = next
		}
	}
	var none T
	t.hashes[at], t.members[at] = 0, none
	t.n--
}

// move adds all members to other tables.
func (t *table[T]) move(to func(hash uint32) *table[T]) {
	for i, hash := range t.hashes {
		if hash == 0 {
			continue
		}
		other := to(hash)
		at := other.home(hash)
		for other.hashes[at] != 0 {
			at = other.next(at)
		}
		other.set(at, hash, t.members[i])
	}
}
