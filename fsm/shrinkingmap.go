package fsm

import "maps"

// minShrink is the size up to which a Go map takes the same memory however few items it has.
const minShrink = 8

// shrinkingMap is a map that returns its memory. A Go map keeps the size that it once had, so a client could fill and
// drain one semaphore after another, and use any amount of memory that the quota does not see.
//
// The zero value is an empty map. It offers no iteration, because map order differs between nodes.
type shrinkingMap[K comparable, V any] struct {
	items map[K]V
	// peak is the highest length that items has had.
	peak int
}

func (m *shrinkingMap[K, V]) len() int { return len(m.items) }

// get returns the value of a key, or the zero value.
func (m *shrinkingMap[K, V]) get(key K) V { return m.items[key] }

func (m *shrinkingMap[K, V]) set(key K, value V) {
	if m.items == nil {
		m.items = make(map[K]V)
	}
	m.items[key] = value
	m.peak = max(m.peak, len(m.items))
}

// delete removes a key. It takes amortized constant time: three deletions pay for each item that is copied.
func (m *shrinkingMap[K, V]) delete(key K) {
	delete(m.items, key)
	if m.peak <= minShrink || len(m.items) > m.peak/4 {
		return
	}

	smaller := make(map[K]V, len(m.items)) // maps.Clone would keep the size
	maps.Copy(smaller, m.items)
	m.items = smaller
	m.peak = len(smaller)
}
