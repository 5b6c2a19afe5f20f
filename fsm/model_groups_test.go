package fsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

type modelGroup struct {
	name          string
	limit, weight semaphore.OptionalInt
	rate, budget  semaphore.OptionalRate // its own
	taken         int64
	share         int64 // as of the last call of updateRound
	throttle      modelThrottle
	virtual       virtualTime
	ranked        bool // it was eligible at the last call of rank
	passedOver    bool
	idle          bool
	refilling     bool     // it is kept only until its buckets are full
	members       [3]int64 // its permits, waiters and absentees, as of the last call of updateRound
}

func (g *modelGroup) configured() bool {
	return g.overridden() || g.throttle.closed || g.refilling
}

func (g *modelGroup) overridden() bool {
	return g.limit.Set || g.weight.Set || g.rate.Set || g.budget.Set
}

// buckets returns the settings that apply to a group.
func (s *modelSem) buckets(g *modelGroup) (rate, budget semaphore.OptionalRate) {
	return cmp.Or(g.rate, s.set.GroupRate), cmp.Or(g.budget, s.set.GroupBudget)
}

// current returns the throttle of a group with the settings that apply to it.
func (m *model) current(s *modelSem, g *modelGroup) modelThrottle {
	t := g.throttle
	rate, budget := s.buckets(g)
	if rate != t.rate.limit || budget != t.budget.limit {
		t.configure(m.now, rate, budget)
	}
	return t
}

// use gives a group the current defaults.
func (m *model) use(s *modelSem, g *modelGroup) {
	g.throttle = m.current(s, g)
	g.refilling = false // updateRound decides anew
	s.groupsFull = max(s.groupsFull, g.throttle.full())
}

// group returns a group, and creates it if needed.
func (s *modelSem) group(name string) *modelGroup {
	for _, g := range s.groups {
		if g.name == name {
			return g
		}
	}
	s.groups = append(s.groups, &modelGroup{name: name})
	return s.group(name)
}

func (s *modelSem) queueOf(group string) []*modelWaiter {
	return slices.DeleteFunc(slices.Clone(s.queue), func(w *modelWaiter) bool { return w.group != group })
}

func (s *modelSem) row(name string) semaphore.GroupRow {
	g := s.group(name)
	row := semaphore.GroupRow{Group: name, Waiters: int64(len(s.queueOf(name))), Limit: -1, Weight: max(1, g.weight.Value), OwnLimit: g.limit}
	for _, grant := range s.grants {
		if grant.group == name {
			row.InUse += int64(len(grant.slots))
		}
	}
	for _, q := range s.quarantine {
		if q.group == name {
			row.InUse += int64(len(q.slots))
		}
	}
	for _, limit := range []semaphore.OptionalInt{s.set.GroupLimit, g.limit} {
		if limit.Set {
			row.Limit = limit.Value
		}
	}
	return row
}

func (s *modelSem) rows() (rows []semaphore.GroupRow) {
	for _, g := range s.groups {
		if row := s.row(g.name); row.InUse+row.Waiters > 0 || g.configured() {
			rows = append(rows, row)
		}
	}
	return rows
}

// updateRound moves groups into, out of and to the end of the round, and forgets unused ones.
func (m *model) updateRound(s *modelSem) {
	for _, g := range s.groups {
		row := s.row(g.name)
		absent := slices.DeleteFunc(slices.Clone(m.absent), func(a modelAbsentee) bool { return a.sem != s || a.group != g.name })
		waits := row.Waiters > 0 || len(absent) > 0
		if members := [3]int64{row.InUse, row.Waiters, int64(len(absent))}; members != g.members {
			g.members = members
			m.use(s, g)
		}

		// Only its deadline or its use ends the refilling of a group, and not the time alone.
		unused := row.InUse+row.Waiters == 0 && !g.overridden() && !g.throttle.closed
		g.refilling = unused && (g.refilling || g.throttle.full() > m.now)

		if !waits || g.share != row.InUse/row.Weight || g.taken >= row.Weight {
			s.round = without(s.round, g.name)
		}
		if waits && !slices.Contains(s.round, g.name) {
			s.round, g.taken = append(s.round, g.name), 0
		}
		g.share = row.InUse / row.Weight
		s.rank(g)
		wasIdle := g.idle
		g.idle = !waits && row.InUse == 0 && !g.configured()
		if g.idle && !wasIdle && !s.remembers(g) {
			s.groups = without(s.groups, g)
		} else if g.name != "" {
			s.multiTenant = true
		}
	}
}

// next returns the waiter that is served next, if the groups take turns in the given order.
func (s *modelSem) next(round []string) *modelWaiter {
	g := cmp.Or(s.firstByTime(round), s.firstByShare(round))
	if early := s.firstByShare(round); early != nil && !s.crowds(early) && early.virtual.era < s.virtual.era {
		g = early
	}
	if g == nil {
		return nil
	}
	return s.queueOf(g.name)[0]
}

// place inserts w into the queue, or moves it.
func (s *modelSem) place(w *modelWaiter) {
	s.queue = without(s.queue, w)
	for w.sortKey = w.rank(); s.occupied(w.sortKey); {
		w.sortKey++
	}
	s.queue = append(s.queue, w)
	slices.SortFunc(s.queue, func(a, b *modelWaiter) int { return int(a.sortKey) - int(b.sortKey) })
}

func (w *modelWaiter) rank() uint64 { return uint64(max(1, int64(w.arrival)-int64(w.priority))) }

func (s *modelSem) occupied(sortKey uint64) bool {
	return slices.ContainsFunc(s.queue, func(w *modelWaiter) bool { return w.sortKey == sortKey })
}

func (s *modelSem) wouldBeNext(w *modelWaiter) bool {
	s.place(w)
	g := s.group(w.group)
	before := *g
	s.rank(g)
	g.passedOver = g.passedOver || (s.free() > 0 && s.crowds(g))
	next := s.next(append(slices.Clone(s.round), w.group))
	*g = before
	s.queue = without(s.queue, w)
	return next == w
}

func (s *modelSem) tooMany(group string, permits, cost int64) bool {
	exceeds := func(n, limit int64) bool { return 0 < limit && limit < n }
	_, groupBudget := s.buckets(s.group(group))
	return (!s.fromClients && exceeds(permits, s.capacity)) || exceeds(permits, s.row(group).Limit) ||
		exceeds(cost, s.set.Budget.Amount) || exceeds(cost, groupBudget.Amount)
}

func (m *model) queueFull(s *modelSem, q semaphore.Acquire) bool {
	own, left := s.row(q.Group).Waiters, int64(m.limits.MaxWaiters-len(s.queue))
	return left <= 0 || m.waiters() >= m.limits.MaxWaitersAll || (s.multiTenant || hasDefaults(s.set)) && own >= left ||
		q.MaxWaiters > 0 && own >= q.MaxWaiters || s.set.MaxWaiters.Set && own >= s.set.MaxWaiters.Value
}

func (m *model) until(t int64) time.Duration { return m.remaining(max(t, m.now)) }

func (m *model) noPermit(s *modelSem, d demand, at int64) semaphore.Reply {
	return semaphore.Reply{
		RetryAfter: m.until(max(s.throttle.ready(), s.group(d.group).throttle.ready())),
		WaitReason: s.waitReason(d, at),
	}
}

func (m *model) pause(s *modelSem, q semaphore.Pause) semaphore.Reply {
	stored := ""
	if q.HasGroup && q.Duration > 0 {
		stored = q.Group
	}
	if m.full(m.growthFor(s, stored, true)) {
		return code(semaphore.CodeOOM)
	}
	s.scheduled, s.unusedSince = true, m.now
	t := &s.throttle
	if q.HasGroup {
		m.use(s, s.group(q.Group))
		t = &s.group(q.Group).throttle
		s.multiTenant = s.multiTenant || q.Group != ""
	}
	t.pausedUntil = max(t.pausedUntil, m.now+us(q.Duration))
	if q.Duration == 0 {
		t.pausedUntil = 0
	}
	t.update(m.now)
	m.serve(s)
	return number(m.until(t.pausedUntil).Milliseconds())
}

func (m *model) setGroup(s *modelSem, q semaphore.SetGroup) semaphore.Reply {
	stored := ""
	if q.Limit.Set || q.Weight.Set || q.Rate.Amount > 0 || q.Budget.Amount > 0 {
		stored = q.Group
	}
	if m.full(m.growthFor(s, stored, true)) {
		return code(semaphore.CodeOOM)
	}
	s.scheduled = true
	if s.implicit {
		s.implicit, s.set.Idle = false, semaphore.OptionalDuration{}
	}
	g := s.group(q.Group)
	m.use(s, g)
	if q.Reset || q.Limit.Set {
		g.limit = q.Limit
	}
	if q.Reset || q.Weight.Set {
		g.weight = q.Weight
	}
	if q.Reset {
		g.rate, g.budget = semaphore.OptionalRate{}, semaphore.OptionalRate{}
	}
	g.rate = mergeBucket(g.rate, q.Rate, rateBurst)
	g.budget = mergeBucket(g.budget, q.Budget, groupBudgetBurst)
	m.use(s, g)
	g.throttle.update(m.now)
	s.rank(g)
	s.multiTenant = s.multiTenant || q.Group != ""
	m.rejectTooLarge(s)
	return semaphore.Reply{}
}

func (m *model) rejectTooLarge(s *modelSem) {
	for _, w := range s.queue {
		if s.tooMany(w.group, w.permits, w.cost) || (s.fromClients && w.capacity > 0 && w.permits > w.capacity) {
			m.dropWaiter(s, w, m.now, m.now)
			m.notify(w, code(semaphore.CodeTooMany))
		}
		m.use(s, s.group(w.group))
		s.rank(s.group(w.group))
	}
	for _, g := range s.groups {
		m.use(s, g)
	}
	m.serve(s)
}

func (m *model) expireAbsentees() {
	m.absent = slices.DeleteFunc(m.absent, func(a modelAbsentee) bool { return a.until <= m.now })
	for _, s := range m.sems {
		m.updateRound(s)
	}
}

func mergePolicy(have, given semaphore.Settings) semaphore.Settings {
	if n := given.GroupLimit; n.Set {
		have.GroupLimit = semaphore.OptionalInt{Set: n.Value > 0, Value: n.Value}
	}
	if n := given.MaxWaiters; n.Set {
		have.MaxWaiters = semaphore.OptionalInt{Set: n.Value > 0, Value: n.Value}
	}
	have.Rate = mergeBucket(have.Rate, given.Rate, rateBurst)
	have.Budget = mergeBucket(have.Budget, given.Budget, budgetBurst)
	have.GroupRate = mergeBucket(have.GroupRate, given.GroupRate, rateBurst)
	have.GroupBudget = mergeBucket(have.GroupBudget, given.GroupBudget, groupBudgetBurst)
	return have
}

func rateBurst(int64) int64               { return 1 }
func budgetBurst(amount int64) int64      { return max(1, amount/20) }
func groupBudgetBurst(amount int64) int64 { return amount }

func mergeBucket(have, given semaphore.OptionalRate, defaultBurst func(amount int64) int64) semaphore.OptionalRate {
	if given.Set && given.Amount == 0 {
		return semaphore.OptionalRate{}
	}
	if given.Set && given.Burst == 0 {
		given.Burst = defaultBurst(given.Amount)
		if have.Set && have.Burst != defaultBurst(have.Amount) {
			given.Burst = have.Burst
		}
	}
	return cmp.Or(given, have)
}

func (m *model) keepPosition(s *modelSem, holder, group, owner string, arrival uint64) {
	if arrival != 0 && arrival <= s.enqueued {
		m.absent = append(m.absent, modelAbsentee{s, holder, group, owner, arrival, m.now + 5_000_000})
	}
}

// absentee returns the zero value if the holder is not absent.
func (m *model) absentee(s *modelSem, holder string) modelAbsentee {
	for _, a := range m.absent {
		if a.sem == s && a.holder == holder {
			return a
		}
	}
	return modelAbsentee{}
}

func (m *model) evictAbsentees(s *modelSem) {
	own := slices.DeleteFunc(slices.Clone(m.absent), func(a modelAbsentee) bool { return a.sem != s })
	for ; len(own) > 0 && len(own)+len(s.queue) > m.limits.MaxWaiters; own = own[1:] {
		m.absent = without(m.absent, own[0])
	}
	for len(m.absent) > 0 && len(m.absent)+m.waiters() > m.limits.MaxWaitersAll {
		m.absent = m.absent[1:]
	}
}
