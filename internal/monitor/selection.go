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

// selection is the set of exported semaphores. A semaphore stays selected until it is deleted, so its series have
// no gaps. Any goroutine may call find. The other methods belong to Monitor.ServeScrapes.
type selection struct {
	patterns []*glob.Glob
	limit    int

	list  []*series
	byKey sync.Map // of *series

	cursor  uint64
	skipped int // matching semaphores that did not fit, in the current pass over all keys
	omitted int // the same for the last complete pass, or skipped if that is higher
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
	for scanned := 0; scanned < scanBudget; {
		reply := backend.Do([]semaphore.Request{semaphore.Scan{Cursor: s.cursor, Count: semaphore.MaxCount}})[0]
		if reply.Err != nil {
			return reply.Err
		}
		page := reply.Value.(*semaphore.KeyPage)
		for _, key := range page.Keys {
			s.offer(key)
		}
		scanned += len(page.Keys)
		if s.cursor = page.Next; s.cursor == 0 {
			s.omitted, s.skipped = s.skipped, 0
			break
		}
	}
	s.omitted = max(s.omitted, s.skipped)
	return nil
}

func (s *selection) offer(key string) {
	matches := len(s.patterns) == 0 || slices.ContainsFunc(s.patterns, func(p *glob.Glob) bool { return p.Match(key) })
	if !matches || s.find(key) != nil {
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

func (s *selection) remove(deleted *series) {
	s.list = slices.DeleteFunc(s.list, func(other *series) bool { return other == deleted })
	s.byKey.Delete(deleted.key)
}
