package metrics

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// Limits of the work of one scrape or round of samples. The next one continues.
const (
	scanPage   = 500  // keys per Scan
	maxScanned = 5000 // keys after which the scan stops
	maxSkipped = 500  // skipped keys after which the scan stops, because replaceIdle inspects each of them
	maxUsed    = 250  // capacity of selection.used
)

// At most maxReplacements semaphores are replaced per replacementPeriod. Each replacement adds series to Prometheus, and
// a stream of lock names that are used once must not flood it.
const (
	maxReplacements   = 10
	replacementPeriod = time.Minute
)

// replacementQuota enforces maxReplacements.
type replacementQuota struct {
	periodStart time.Time
	used        int // since periodStart
}

func (q *replacementQuota) left(now time.Time) int {
	if now.Sub(q.periodStart) >= replacementPeriod {
		*q = replacementQuota{periodStart: now}
	}
	return maxReplacements - q.used
}

// selection is the set of semaphores that have their own metrics. New ones are found by scanning all keys. One pass over
// the keys can span several scrapes.
//
// Once the selection is full, a busy semaphore replaces the one that has been idle longest, as in an LRU cache. A busy
// semaphore is never replaced, so its series have no gaps.
//
// Any goroutine may call find, matches and noteUse. Only Exporter.ReadBackend may call the other methods.
type selection struct {
	patterns []*glob.Glob // if empty, every key matches
	limit    int          // the maximum length of list

	onRemove func(key string) // Sampling.Removed, or nil

	// Invariant: list and byKey have the same elements.
	list  []*series // in the order of discovery
	byKey sync.Map  // from key to *series

	cursor  uint64 // where the current pass over all keys continues
	skipped int    // matching semaphores that the current pass has not selected because of the limit
	omitted int    // the final value of skipped in the last complete pass, or its current value if that is higher

	// used is a sample of the omitted semaphores that this server's clients have used since the last scrape. The scan
	// alone would take hours to find a busy semaphore among a million, and would miss one whose permits are held briefly.
	used       chan string
	hasOmitted atomic.Bool // omitted > 0, for other goroutines

	replaced replacementQuota
}

func newSelection(cfg Config) *selection {
	s := &selection{limit: cfg.Limit, used: make(chan string, maxUsed)}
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

// noteUse records that a client has acquired or renewed a permit, or has tried to. It does not block.
func (s *selection) noteUse(key string) {
	// This runs for most requests, so the cheap checks come first.
	if !s.hasOmitted.Load() || len(s.used) == maxUsed {
		return
	}
	if !s.isMissing(key) {
		return
	}
	select {
	case s.used <- key:
	default:
	}
}

// isMissing reports whether a semaphore matches a pattern, but is not selected.
func (s *selection) isMissing(key string) bool {
	return s.find(key) == nil && s.matches(key)
}

// matches reports whether a key matches a pattern.
func (s *selection) matches(key string) bool {
	if len(s.patterns) == 0 {
		return true
	}
	return slices.ContainsFunc(s.patterns, func(pattern *glob.Glob) bool { return pattern.Match(key) })
}

// discover continues the pass over all keys, and selects those that match and fit. It returns those that match but do
// not fit.
func (s *selection) discover(backend Reader) (skipped []string, err error) {
	scanned := 0
	for scanned < maxScanned && len(skipped) < maxSkipped {
		scan := semaphore.Scan{Cursor: s.cursor, Count: scanPage}
		reply := backend.Do([]semaphore.Request{scan})[0]
		if reply.Err != nil {
			return nil, reply.Err
		}
		page := reply.Value.(*semaphore.KeyPage)
		s.cursor = page.Next
		scanned += len(page.Keys)

		for _, key := range page.Keys {
			if !s.isMissing(key) {
				continue
			}
			if len(s.list) < s.limit {
				s.add(key)
				continue
			}
			skipped = append(skipped, key)
			s.skipped++
		}

		if s.cursor == 0 {
			break
		}
	}

	if s.cursor == 0 { // the pass is complete
		s.omitted = s.skipped
		s.skipped = 0
	} else {
		// skipped is only a lower bound so far. It can raise omitted, but not lower it.
		s.omitted = max(s.omitted, s.skipped)
	}
	s.hasOmitted.Store(s.omitted > 0)
	return skipped, nil
}

// replaceIdle looks for busy semaphores among the skipped and the recently used ones, and selects them instead of idle
// ones. All selected semaphores must have been observed at the time now.
func (s *selection) replaceIdle(backend Reader, skipped []string, now time.Time) {
	used := s.takeUsed()

	idle := s.idleLongestFirst(now)
	room := min(len(idle), s.replaced.left(now))
	if room == 0 {
		return
	}

	busy := s.findBusy(backend, skipped, used)
	for i := range min(room, len(busy)) {
		s.remove(idle[i])
		s.replaced.used++

		added := s.add(busy[i].Name)
		added.observe(busy[i], now)
		added.activeAt = now // even if it has no holder at this moment
	}
}

// takeUsed empties s.used, and returns the set of its keys.
func (s *selection) takeUsed() map[string]bool {
	used := map[string]bool{}
	for range len(s.used) {
		used[<-s.used] = true
	}
	return used
}

// idleLongestFirst returns the selected semaphores that were not active at the time now.
func (s *selection) idleLongestFirst(now time.Time) []*series {
	idle := slices.DeleteFunc(slices.Clone(s.list), func(selected *series) bool { return selected.activeAt.Equal(now) })
	slices.SortStableFunc(idle, func(a, b *series) int { return a.activeAt.Compare(b.activeAt) })
	return idle
}

// findBusy inspects the skipped and the used semaphores, and returns those that are busy, the busiest first.
func (s *selection) findBusy(backend Reader, skipped []string, used map[string]bool) []*semaphore.Info {
	// A key can be in both, and the scan may have selected a used one in the meantime.
	keys := slices.AppendSeq(slices.Clone(skipped), maps.Keys(used))
	slices.Sort(keys)
	keys = slices.Compact(keys)
	keys = slices.DeleteFunc(keys, func(key string) bool { return s.find(key) != nil })

	var busy []*semaphore.Info
	for _, reply := range inspect(backend, keys) {
		if reply.Err != nil {
			continue // a later scrape tries again
		}
		info := reply.Value.(*semaphore.Info)
		usedAgain := used[info.Name] && grantsOf(info) > 1
		if isOccupied(info) || usedAgain {
			busy = append(busy, info)
		}
	}

	slices.SortFunc(busy, func(a, b *semaphore.Info) int {
		return cmp.Or(cmp.Compare(b.Waiters, a.Waiters), cmp.Compare(grantsOf(b), grantsOf(a)))
	})
	return busy
}

// isOccupied reports whether a semaphore has holders or waiters.
func isOccupied(info *semaphore.Info) bool { return info.InUse > 0 || info.Waiters > 0 }

// grantsOf returns the number of grants since a semaphore was created.
func grantsOf(info *semaphore.Info) int64 {
	return info.Counters.GrantsImmediate + info.Counters.GrantsWaited
}

// keys returns the keys of the selected semaphores.
func (s *selection) keys() []string {
	keys := make([]string, len(s.list))
	for i, selected := range s.list {
		keys[i] = selected.key
	}
	return keys
}

func (s *selection) add(key string) *series {
	added := newSeries(strings.Clone(key)) // key may share its memory with a whole page
	s.list = append(s.list, added)
	s.byKey.Store(added.key, added)
	return added
}

func (s *selection) remove(removed *series) {
	s.list = slices.DeleteFunc(s.list, func(other *series) bool { return other == removed })
	s.byKey.Delete(removed.key)
	if s.onRemove != nil {
		s.onRemove(removed.key)
	}
}
