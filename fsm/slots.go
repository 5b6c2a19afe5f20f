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
	// top is one more than the highest slot in use. All slots from there on are free.
	top int64
	// gaps maps the first slot of each free range below top to its last. It is nil while there are none.
	// Invariant: no gap touches another gap or top.
	gaps *btree.Map[int64, int64]
}

// canTake reports whether take would return only slots below the capacity. At least n of those must be free, so the
// answer is false only if they are too scattered.
func (s *slots) canTake(n, capacity int64) bool {
	tooFewGapsToMatter := s.gaps == nil || s.gaps.Len() < semaphore.MaxRanges
	if n <= semaphore.MaxRanges || tooFewGapsToMatter {
		return true
	}

	// Follow take through the gaps, and see what it would have left to take from top.
	ranges := 0
	s.gaps.Scan(func(first, last int64) bool {
		size := min(n, last-first+1)
		if exhaustsRanges(ranges, size, n) {
			return false
		}
		ranges++
		n -= size
		return n > 0
	})
	return n == 0 || s.top+n <= capacity
}

// exhaustsRanges reports whether a gap of the given size would be the last range that a grant may have, without
// providing all slots that are still missing.
func exhaustsRanges(ranges int, size, missing int64) bool {
	return ranges == semaphore.MaxRanges-1 && size < missing
}

// take allocates the n lowest free slots and appends them to dst, which must be empty, in ascending order. If they
// form more than semaphore.MaxRanges ranges, the last range starts at top instead. See canTake.
func (s *slots) take(n int64, dst []semaphore.Range) []semaphore.Range {
	for n > 0 && s.gaps != nil {
		first, last, _ := s.gaps.Min()
		size := min(n, last-first+1)
		if exhaustsRanges(len(dst), size, n) {
			break
		}
		dst = append(dst, semaphore.Range{First: first, Last: first + size - 1})
		n -= size

		if rest := first + size; rest <= last {
			s.addGap(rest, last)
		}
		s.removeGap(first)
	}

	if n > 0 {
		dst = append(dst, semaphore.Range{First: s.top, Last: s.top + n - 1})
		s.top += n
	}
	return dst
}

// claim allocates the given slots. It returns false and changes nothing unless all are free.
func (s *slots) claim(r semaphore.Range) bool {
	if r.First >= s.top {
		if r.First > s.top {
			s.addGap(s.top, r.First-1)
		}
		s.top = r.Last + 1
		return true
	}

	gap, found := s.gapBelow(r.First)
	if !found || gap.Last < r.Last {
		return false
	}
	s.removeGap(gap.First)
	if gap.First < r.First {
		s.addGap(gap.First, r.First-1)
	}
	if r.Last < gap.Last {
		s.addGap(r.Last+1, gap.Last)
	}
	return true
}

// put frees slots.
func (s *slots) put(ranges []semaphore.Range) {
	for _, r := range ranges {
		s.putRange(r)
	}
}

// putRange frees a range, and merges it with the free slots that it touches.
func (s *slots) putRange(r semaphore.Range) {
	if below, found := s.gapBelow(r.First); found && below.Last+1 == r.First {
		s.removeGap(below.First)
		r.First = below.First
	}

	if r.Last+1 == s.top {
		s.top = r.First
		return
	}

	if s.gaps != nil {
		last, touches := s.gaps.Delete(r.Last + 1)
		if touches {
			r.Last = last
		}
	}
	s.addGap(r.First, r.Last)
}

// gapBelow returns the nearest gap that starts at or below a slot.
func (s *slots) gapBelow(slot int64) (gap semaphore.Range, found bool) {
	if s.gaps == nil {
		return gap, false
	}
	s.gaps.Descend(slot, func(first, last int64) bool {
		gap = semaphore.Range{First: first, Last: last}
		found = true
		return false
	})
	return gap, found
}

func (s *slots) addGap(first, last int64) {
	if s.gaps == nil {
		s.gaps = new(btree.Map[int64, int64])
	}
	s.gaps.Set(first, last)
}

func (s *slots) removeGap(first int64) {
	s.gaps.Delete(first)
	if s.gaps.Len() == 0 {
		s.gaps = nil
	}
}

// occupy initializes s with the slots in use. It sorts taken, and returns false if ranges overlap.
func (s *slots) occupy(taken []semaphore.Range) bool {
	slices.SortFunc(taken, func(a, b semaphore.Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range taken {
		if !s.claim(r) {
			return false
		}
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
