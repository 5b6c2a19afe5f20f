package fsm

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// slots allocates slot numbers, lowest first. It stores only the gaps below the highest slot in use, so its
// size does not depend on the capacity.
type slots struct {
	top  int64                    // one more than the highest slot in use
	gaps *btree.Map[int64, int64] // free ranges below top, first to last, never adjacent; nil if empty
}

// take allocates the n lowest free slots and appends them to dst in ascending order.
func (s *slots) take(n int64, dst []semaphore.Range) []semaphore.Range {
	for n > 0 && s.gaps != nil {
		first, last, _ := s.gaps.Min()
		if size := last - first + 1; size > n {
			taken := semaphore.Range{First: first, Last: first + n - 1}
			s.gaps.Delete(first)
			s.gaps.Set(first+n, last)
			return append(dst, taken)
		}
		dst = append(dst, semaphore.Range{First: first, Last: last})
		n -= last - first + 1
		s.drop(first)
	}
	if n == 0 {
		return dst
	}
	taken := semaphore.Range{First: s.top, Last: s.top + n - 1}
	s.top += n
	return append(dst, taken) // not adjacent to the last gap, because top-1 was in use
}

// put frees slots.
func (s *slots) put(ranges []semaphore.Range) {
	for _, r := range ranges {
		s.free(r.First, r.Last)
	}
}

func (s *slots) free(first, last int64) {
	if before, end, ok := s.below(first); ok && end+1 == first {
		first = before
		s.drop(before)
	}
	if last+1 == s.top {
		s.top = first
		return
	}
	if s.gaps == nil {
		s.gaps = new(btree.Map[int64, int64])
	}
	if end, ok := s.gaps.Get(last + 1); ok {
		s.gaps.Delete(last + 1)
		last = end
	}
	s.gaps.Set(first, last)
}

// below returns the nearest gap that starts before first.
func (s *slots) below(first int64) (begin, end int64, ok bool) {
	if s.gaps == nil {
		return 0, 0, false
	}
	s.gaps.Descend(first, func(b, e int64) bool {
		begin, end, ok = b, e, true
		return false
	})
	return begin, end, ok
}

func (s *slots) drop(first int64) {
	s.gaps.Delete(first)
	if s.gaps.Len() == 0 {
		s.gaps = nil
	}
}

// occupy initializes s with the slots in use. It sorts taken, and returns false if ranges overlap.
func (s *slots) occupy(taken []semaphore.Range) bool {
	slices.SortFunc(taken, func(a, b semaphore.Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range taken {
		if r.First < s.top {
			return false
		}
		if r.First > s.top {
			if s.gaps == nil {
				s.gaps = new(btree.Map[int64, int64])
			}
			s.gaps.Set(s.top, r.First-1)
		}
		s.top = r.Last + 1
	}
	return true
}

// width returns the number of slots in ranges.
func width(ranges []semaphore.Range) (n int64) {
	for _, r := range ranges {
		n += r.Last - r.First + 1
	}
	return n
}
