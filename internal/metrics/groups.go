package metrics

import (
	"cmp"
	"hash/maphash"
	"math"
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

	// The groups that share a slot wear each other's count down, so that only a frequent one keeps it (Boyer and Moore's
	// majority vote). That takes constant time and no names.
	candidates [candidateSlots]candidate
	all        weight // of all groups together
	toBeat     weight // of the lightest row, when it was last looked for
	halvedAt   time.Time
	replaced   replacementQuota
}

// groupID is the hash of the names of a semaphore and a group.
type groupID uint64

type candidate struct {
	id     groupID
	weight weight
}

// weight has the three ways in which a group can be heavy. It is halved after each halfLife.
type weight struct{ tallies, cost, held float64 }

func weightOf(t *semaphore.Tally) weight { return weight{tallies: 1, cost: t.Cost, held: t.Held} }

func (w weight) plus(other weight) weight {
	return weight{w.tallies + other.tallies, w.cost + other.cost, w.held + other.held}
}

func (w weight) half() weight { return weight{w.tallies / 2, w.cost / 2, w.held / 2} }

// shareOf returns the largest of the three parts that w has of all.
func (w weight) shareOf(all weight) float64 {
	return max(w.tallies/cmp.Or(all.tallies, 1), w.cost/cmp.Or(all.cost, 1), w.held/cmp.Or(all.held, 1))
}

type groupRow struct {
	total  semaphore.GroupTally // since the row was added
	weight weight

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
		t.all = t.all.plus(weightOf(&used.Tally))
		if row == nil {
			row = t.admit(id, used, now)
		}
		if row == nil {
			t.overflow.Add(&used.Tally)
			t.overflowAt = now
			continue
		}

		row.weight = row.weight.plus(weightOf(&used.Tally))
		row.total.Add(&used.Tally)
		row.advance(span)
		row.recent[span%recentSpans].Add(&used.Tally)
	}
}

// admit returns a new row for a group, or nil if it gets none.
func (t *GroupTable) admit(id groupID, used *semaphore.GroupTally, now time.Time) *groupRow {
	c := &t.candidates[id%candidateSlots]
	var earlier weight
	if c.id == id {
		earlier = c.weight
	}
	current := earlier.plus(weightOf(&used.Tally))

	if len(t.rows) == t.limit && !t.makeRoomFor(current, now) {
		if c.id == id || c.weight.tallies <= 1 {
			*c = candidate{id, current}
		} else {
			c.weight.tallies--
		}
		return nil
	}

	if c.id == id {
		*c = candidate{}
	}
	row := &groupRow{total: semaphore.GroupTally{Key: strings.Clone(used.Key), Group: strings.Clone(used.Group)}, weight: earlier}
	t.rows[id] = row
	return row
}

// makeRoomFor removes the lightest row if a candidate of this weight may replace it, and reports whether it has.
func (t *GroupTable) makeRoomFor(w weight, now time.Time) bool {
	share := w.shareOf(t.all)
	if share <= 2*t.toBeat.shareOf(t.all) || t.replaced.left(now) == 0 {
		return false
	}

	var lightest groupID
	lowest := math.Inf(1)
	for id, row := range t.rows {
		if rowShare := row.weight.shareOf(t.all); rowShare < lowest {
			lightest = id
			lowest = rowShare
		}
	}
	t.toBeat = t.rows[lightest].weight
	if share <= 2*lowest {
		return false
	}
	delete(t.rows, lightest)
	t.replaced.used++
	return true
}

func (t *GroupTable) halve(now time.Time) {
	t.halvedAt = now
	t.all = t.all.half()
	t.toBeat = t.toBeat.half()
	for _, row := range t.rows {
		row.weight = row.weight.half()
	}
	for i := range t.candidates {
		t.candidates[i].weight = t.candidates[i].weight.half()
	}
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

	share := func(g semaphore.GroupTally) float64 {
		return weight{cost: g.Cost, held: g.Held}.shareOf(weightOf(&sum))
	}
	slices.SortFunc(groups, func(a, b semaphore.GroupTally) int {
		return cmp.Or(cmp.Compare(share(b), share(a)), cmp.Compare(a.Group, b.Group))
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
