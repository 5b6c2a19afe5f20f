package metrics

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/semaphore"
)

const (
	// The table remembers the last hour of each group in recentSpans spans.
	recentSpans = 12
	recentSpan  = time.Hour / recentSpans

	// halfLife is how fast the weight of a group fades. A customer whose jobs run at night keeps its series through the day.
	halfLife = 6 * time.Hour

	// candidateSlots is how many groups outside the table can be watched at once.
	candidateSlots = 4096
)

// GroupTable counts what each group uses. It is safe for concurrent use.
//
// Callers can invent groups, so the table has a limit for the whole server, and sums up the groups that do not fit. Such a
// group is a candidate. It replaces the lightest row once it is more than twice as heavy, which no flood of new names is.
type GroupTable struct {
	limit   int
	matches func(key string) bool
	seed    maphash.Seed

	mu         sync.Mutex
	rows       map[groupID]*groupRow // at most limit
	overflow   semaphore.Tally
	overflowAt time.Time // when overflow last grew

	// The groups that share a slot wear each other's weight down, so that only a frequent one gains any (Boyer and Moore's
	// majority vote). That takes constant time and no names.
	candidates [candidateSlots]candidate
	toBeat     int64 // the weight of the lightest row, when it was last looked for
	halvedAt   time.Time
	replaced   replacementQuota
}

// groupID is the hash of the names of a semaphore and a group.
type groupID uint64

type candidate struct {
	id     groupID
	weight int64
}

type groupRow struct {
	total  semaphore.GroupTally // since the row was added
	weight int64                // the number of its tallies, halved after each halfLife

	// recent[n%recentSpans] has span number n, for the recentSpans up to lastSpan.
	recent   [recentSpans]semaphore.Tally
	lastSpan int64
}

func newGroupTable(limit int, matches func(key string) bool) *GroupTable {
	return &GroupTable{limit: limit, matches: matches, seed: maphash.MakeSeed(), rows: map[groupID]*groupRow{}, halvedAt: time.Now()}
}

// Add counts tallies, and does not retain them.
func (t *GroupTable) Add(tallies []semaphore.GroupTally) {
	if t.limit == 0 {
		return
	}
	now := time.Now()
	span := spanAt(now)

	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.halvedAt) >= halfLife {
		t.halve(now)
	}

	for i := range tallies {
		used := &tallies[i]
		id := groupID(maphash.Comparable(t.seed, [2]string{used.Key, used.Group}))
		row := t.rows[id]
		if row == nil && !t.matches(used.Key) {
			continue
		}
		if row == nil {
			row = t.admit(id, used, now)
		}
		if row == nil {
			t.overflow.Add(&used.Tally)
			t.overflowAt = now
			continue
		}

		row.weight++
		row.total.Add(&used.Tally)
		row.advance(span)
		row.recent[span%recentSpans].Add(&used.Tally)
	}
}

// admit returns a new row for a group, or nil if it gets none.
func (t *GroupTable) admit(id groupID, used *semaphore.GroupTally, now time.Time) *groupRow {
	c := &t.candidates[id%candidateSlots]
	switch {
	case c.id == id:
		c.weight++
	case c.weight > 1:
		c.weight--
	default:
		*c = candidate{id: id, weight: 1}
	}

	if len(t.rows) == t.limit && (c.id != id || !t.makeRoomFor(c.weight, now)) {
		return nil
	}
	row := &groupRow{total: semaphore.GroupTally{Key: strings.Clone(used.Key), Group: strings.Clone(used.Group)}}
	if c.id == id {
		row.weight = c.weight
		*c = candidate{}
	}
	t.rows[id] = row
	return row
}

// makeRoomFor removes the lightest row if a candidate of this weight may replace it, and reports whether it has.
func (t *GroupTable) makeRoomFor(weight int64, now time.Time) bool {
	if weight <= 2*t.toBeat || t.replaced.left(now) == 0 {
		return false
	}

	// A customer with few requests can still be heavy, by their cost or their length.
	var sum semaphore.Tally
	for _, row := range t.rows {
		sum.Add(&row.total.Tally)
	}
	var lightest groupID
	t.toBeat = weight
	for id, row := range t.rows {
		isHeavy := share(&row.total.Tally, &sum)*float64(len(t.rows)) > 2
		if !isHeavy && row.weight < t.toBeat {
			lightest = id
			t.toBeat = row.weight
		}
	}

	if weight <= 2*t.toBeat {
		return false
	}
	delete(t.rows, lightest)
	t.replaced.used++
	return true
}

func (t *GroupTable) halve(now time.Time) {
	t.halvedAt = now
	t.toBeat /= 2
	for _, row := range t.rows {
		row.weight /= 2
	}
	for i := range t.candidates {
		t.candidates[i].weight /= 2
	}
}

// share returns the part that a group has of the cost or of the time held, whichever is larger.
func share(group, all *semaphore.Tally) float64 {
	return max(group.Cost/cmp.Or(all.Cost, 1), group.Held/cmp.Or(all.Held, 1))
}

func spanAt(now time.Time) int64 { return now.UnixNano() / int64(recentSpan) }

// advance clears the spans that have begun since the last call.
func (r *groupRow) advance(span int64) {
	for n := max(r.lastSpan+1, span-recentSpans+1); n <= span; n++ {
		r.recent[n%recentSpans] = semaphore.Tally{}
	}
	r.lastSpan = span
}

// Heaviest returns up to n groups of a semaphore with what they have used in the last hour, the heaviest first. Unless complete
// is set, some of the server's groups had no row in that time.
func (t *GroupTable) Heaviest(key string, n int) (groups []semaphore.GroupTally, complete bool) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()

	var sum semaphore.Tally
	for _, row := range t.rows {
		if row.total.Key != key {
			continue
		}
		row.advance(spanAt(now))
		used := semaphore.GroupTally{Key: key, Group: row.total.Group}
		for i := range row.recent {
			used.Add(&row.recent[i])
		}
		if used.Tally != (semaphore.Tally{}) {
			groups = append(groups, used)
			sum.Add(&used.Tally)
		}
	}

	slices.SortFunc(groups, func(a, b semaphore.GroupTally) int {
		return cmp.Or(cmp.Compare(share(&b.Tally, &sum), share(&a.Tally, &sum)), cmp.Compare(a.Group, b.Group))
	})
	return groups[:min(n, len(groups))], now.Sub(t.overflowAt) > time.Hour
}

// Families returns the counters of the groups whose semaphores are visible. The sum of the groups without a row concerns all
// semaphores, so it needs allVisible.
func (t *GroupTable) Families(visible func(key string) bool, allVisible bool) []*dto.MetricFamily {
	t.mu.Lock()
	var totals []semaphore.GroupTally
	for _, row := range t.rows {
		totals = append(totals, row.total)
	}
	overflow := t.overflow
	t.mu.Unlock()

	var families []*dto.MetricFamily
	for _, f := range [][2]string{
		{"grants_total", "Grants to a group."},
		{"refused_total", "Requests of a group that got no permit and did not wait, also those with QUEUEFULL."},
		{"wait_timeouts_total", "Waits of a group that reached their time limit without a permit."},
		{"wait_seconds_total", "Length of a group's waits that have ended."},
		{"held_seconds_total", "Time for which a group's grants that have ended were held."},
		{"cost_total", "Cost of a group's grants that have ended."},
	} {
		families = append(families, &dto.MetricFamily{Name: new("semserver_group_" + f[0]), Help: &f[1], Type: new(dto.MetricType_COUNTER)})
	}
	add := func(used *semaphore.Tally, labels ...*dto.LabelPair) {
		for i, value := range []float64{used.Grants, used.Refusals, used.Timeouts, used.Waited, used.Held, used.Cost} {
			families[i].Metric = append(families[i].Metric, &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &value}})
		}
	}

	for _, total := range totals {
		if visible(total.Key) {
			add(&total.Tally, newLabel("group", total.Group), newLabel("semaphore", total.Key))
		}
	}
	if allVisible && len(totals) > 0 {
		add(&overflow, newLabel("overflow", "true"))
	}
	if len(families[0].Metric) == 0 {
		return nil // the encoder rejects a family without series
	}
	return families
}
