package monitor

import (
	"slices"
	"strings"
	"sync"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// scanBudget is the number of keys after which a scrape stops looking for new semaphores. The next one continues.
const scanBudget = 5000

// selection is the set of semaphores that have their own metrics. A semaphore stays selected until it is deleted, so
// its series have no gaps. New ones are found by scanning all keys. One pass over the keys can span several scrapes.
//
// Any goroutine may call find. Only Monitor.ServeScrapes may call the other methods.
type selection struct {
	patterns []*glob.Glob // if empty, every key matches
	limit    int          // the maximum length of list

	// Invariant: list and byKey have the same elements.
	list  []*series // in the order of discovery
	byKey sync.Map  // from key to *series

	cursor  uint64 // where the current pass over all keys continues
	skipped int    // matching semaphores that the current pass has not selected because of the limit
	omitted int    // the final value of skipped in the last complete pass, or its current value if that is higher
}

func newSelection(cfg Config) *selection {
	s := &selection{limit: cfg.Limit}
	for _, p := range cfg.Patterns {
		s.patterns = append(s.patterns, glob.Compile(p))
	}
	return s
}

// find returns nil unless the semaphore is selected.
func (s *selection) find(key string) *series {
	value, _ := s.byKey.Load(key)
	found, _ := value.(*series)
	return found
}

// discover continues the pass over all keys, and selects those that match and fit.
func (s *selection) discover(backend semaphore.Backend) error {
	scanned := 0
	for scanned < scanBudget {
		scan := semaphore.Scan{Cursor: s.cursor, Count: semaphore.MaxCount}
		reply := backend.Do([]semaphore.Request{scan})[0]
		if reply.Err != nil {
			return reply.Err
		}
		page := reply.Value.(*semaphore.KeyPage)

		for _, key := range page.Keys {
			s.offer(key)
		}
		scanned += len(page.Keys)
		s.cursor = page.Next

		if page.Next == 0 { // the pass is complete
			s.omitted = s.skipped
			s.skipped = 0
			return nil
		}
	}

	// The pass is not complete, so skipped is only a lower bound. It can raise omitted, but not lower it.
	s.omitted = max(s.omitted, s.skipped)
	return nil
}

// offer selects a semaphore if it matches a pattern and the limit has not been reached.
func (s *selection) offer(key string) {
	if !s.matches(key) || s.find(key) != nil {
		return
	}
	if len(s.list) == s.limit {
		s.skipped++
		return
	}
	added := newSeries(strings.Clone(key)) // key may share its memory with the whole page
	s.list = append(s.list, added)
	s.byKey.Store(added.key, added)
}

func (s *selection) matches(key string) bool {
	if len(s.patterns) == 0 {
		return true
	}
	return slices.ContainsFunc(s.patterns, func(pattern *glob.Glob) bool { return pattern.Match(key) })
}

func (s *selection) remove(deleted *series) {
	s.list = slices.DeleteFunc(s.list, func(other *series) bool { return other == deleted })
	s.byKey.Delete(deleted.key)
}
