package fsm

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func code(c semaphore.Code) semaphore.Reply {
	return semaphore.Reply{Err: &semaphore.Error{Code: c}}
}

func number(n int64) semaphore.Reply { return semaphore.Reply{Value: semaphore.Number(n)} }

// do executes one request.
func (m *model) do(t semaphore.Ticket, q semaphore.Request) semaphore.Reply {
	s := m.sem(q.Semaphore())
	m.expireAbsentees()
	switch q := q.(type) {
	case semaphore.Acquire:
		return m.acquire(t, s, q)
	case Resume:
		return m.resume(s, q)
	case Noop:
		return semaphore.Reply{}
	case semaphore.Create:
		return m.create(s, q)
	case semaphore.Scan:
		return m.scan(q)
	case semaphore.Renew:
		return m.renew(s, q)
	case semaphore.Release, semaphore.Cancel, semaphore.Check, semaphore.Position, semaphore.Delete, CancelWait, Revoke:
		if s == nil {
			return number(0)
		}
		return m.change(s, q)
	}
	if s != nil {
		return m.change(s, q)
	}
	if template := semaphore.TraitsOf(q).Template; template != nil {
		resize, _ := q.(semaphore.Resize)
		creation := semaphore.Acquire{Key: q.Semaphore(), Template: template, Create: resize.Capacity.Set, Capacity: resize.Capacity.Value}
		return m.firstUse(creation, func(s *modelSem) semaphore.Reply { return m.change(s, q) })
	}
	return code(semaphore.CodeNoSem)
}

func (m *model) change(s *modelSem, q semaphore.Request) semaphore.Reply {
	switch q := q.(type) {
	case semaphore.Release:
		g := s.grant(q.Holder)
		if g == nil || q.Token != 0 && g.token != q.Token || otherOwner(q.Owner, g.owner) || otherGroup(q.OnlyGroups, g.group) {
			return number(0)
		}
		if q.Cost.Set {
			m.settle(s, g, q.Cost.Value)
		}
		m.dropGrant(s, g, m.now)
		s.counters.Releases++
		s.counters.HeldTotal += time.Duration(m.now-g.granted) * time.Microsecond
		m.serve(s)
		return number(1)
	case Revoke:
		g := s.grant(q.Holder)
		if g == nil || g.ticket != q.Ticket || g.ticket.Process == 0 || g.fresh {
			return number(0)
		}
		if !m.full(waiterBytes + 2*len(s.name+g.holder+g.group+g.owner+g.label)) {
			m.keepPosition(s, q.Holder, g.group, g.owner, q.Arrival)
		}
		m.undo(s, g, m.now)
		m.updateRound(s)
		m.evictAbsentees(s)
		m.serve(s)
		return number(1)
	case semaphore.Position:
		if w := s.waiter(q.Holder); w != nil && !otherGroup(q.OnlyGroups, w.group) {
			return number(int64(slices.Index(s.queueOf(w.group), w) + 1))
		}
		return number(0)
	case semaphore.Pause:
		return m.guarded(s, q.IfRevision, q.Duration == 0 || m.now+us(q.Duration) > s.pauseOf(q), func() semaphore.Reply { return m.pause(s, q) })
	case semaphore.SetGroup:
		if !q.Chained {
			m.chainFrom, m.chainTo = 0, 0
		}
		expected := q.IfRevision
		if q.Chained && expected == m.chainFrom && s.revision == m.chainTo {
			expected = 0
		}
		reply := m.guarded(s, expected, true, func() semaphore.Reply { return m.setGroup(s, q) })
		if reply.Err == nil {
			m.chainFrom, m.chainTo = q.IfRevision, s.revision
		}
		return reply
	case semaphore.Cancel:
		return m.cancelHolder(s, q)
	case CancelWait:
		w := s.waiter(q.Holder)
		if w != nil && w.ticket != q.Ticket {
			w = nil
		}
		if w != nil && q.KeepPosition && !w.generated {
			m.keepPosition(s, w.holder, w.group, w.owner, w.arrival)
		}
		return m.cancel(s, w)
	case semaphore.Check:
		if g := s.grant(q.Holder); g != nil && g.token == q.Token && !otherGroup(q.OnlyGroups, g.group) {
			return number(1)
		}
		return number(0)
	case semaphore.Reconcile:
		return number(0)
	case semaphore.Resize:
		return m.guarded(s, q.IfRevision, true, func() semaphore.Reply { return m.resize(s, q) })
	case semaphore.Delete:
		return m.delete(s, q)
	}
	return m.list(s, q)
}

// guarded makes a change unless the semaphore has another revision than the expected one.
func (m *model) guarded(s *modelSem, expected int64, raises bool, change func() semaphore.Reply) semaphore.Reply {
	if expected != 0 && expected != s.revision {
		return code(semaphore.CodeConflict)
	}
	reply := change()
	if reply.Err == nil && raises {
		m.revise(s)
	}
	return reply
}

func (m *model) revise(s *modelSem) {
	m.lastRevision++
	if m.wall <= 1<<52 && m.wall > m.lastRevision {
		m.lastRevision = m.wall
	}
	s.revision = m.lastRevision
}

// pauseOf returns the end of the pause that q is about, or 0.
func (s *modelSem) pauseOf(q semaphore.Pause) int64 {
	if !q.HasGroup {
		return s.throttle.pausedUntil
	}
	for _, g := range s.groups {
		if g.name == q.Group {
			return g.throttle.pausedUntil
		}
	}
	return 0
}

func otherOwner(requested, stored string) bool { return requested != "" && requested != stored }

func otherGroup(patterns semaphore.GroupPatterns, group string) bool {
	list := strings.Split(string(patterns), " ")
	matches := func(pattern string) bool {
		matched, _ := path.Match(pattern, group)
		return matched
	}
	return patterns != "" && !slices.ContainsFunc(list[:len(list)-1], matches)
}

func (m *model) cancelHolder(s *modelSem, q semaphore.Cancel) semaphore.Reply {
	if absent := m.absentee(s, q.Holder); !otherOwner(q.Owner, absent.owner) && !otherGroup(q.OnlyGroups, absent.group) {
		m.absent = without(m.absent, absent)
	}
	w := s.waiter(q.Holder)
	if w != nil && (otherOwner(q.Owner, w.owner) || otherGroup(q.OnlyGroups, w.group)) {
		return number(0)
	}
	return m.cancel(s, w)
}

func (m *model) cancel(s *modelSem, w *modelWaiter) semaphore.Reply {
	if w == nil {
		return number(0)
	}
	m.dropWaiter(s, w, m.now, m.now)
	m.notify(w, m.noPermit(s, w.demand(), m.now))
	m.serve(s)
	return number(1)
}

// forbidden reports whether the settings reject an explicit lease.
func (s *modelSem) forbidden(lease time.Duration) bool {
	if lease == semaphore.Persist {
		return s.set.MaxLease.Set || s.set.MaxHold.Set
	}
	return s.set.MaxLease.Set && lease > s.set.MaxLease.Value
}

func (m *model) resume(s *modelSem, q Resume) semaphore.Reply {
	if s == nil {
		return code(semaphore.CodeNoSem)
	}
	g, w := s.grant(q.Holder), s.waiter(q.Holder)
	switch {
	case g != nil && g.ticket != q.Ticket, w != nil && w.ticket != q.Ticket:
		return code(semaphore.CodeSuperseded)
	case g != nil:
		g.revokeAt = 0
		return semaphore.Reply{Value: m.describe(s, g, q.Ticket, false)}
	case w != nil:
		w.graceEnd = 0
		return semaphore.Reply{Value: Queued{}}
	case q.Wait == 0:
		return m.noPermit(s, demandOf(&q.Acquire), m.now)
	case q.GeneratedHolder:
		return m.acquire(q.Ticket, s, q.Acquire)
	}
	return code(semaphore.CodeUncertain)
}

// firstUse creates the semaphore of q and uses it, but all or nothing.
func (m *model) firstUse(q semaphore.Acquire, use func(*modelSem) semaphore.Reply) semaphore.Reply {
	var template semaphore.Template
	if q.Template != nil {
		template = *q.Template
	}
	capacity := q.Capacity
	if template.Capacity.Set {
		capacity = template.Capacity.Value
	}
	set := merge(semaphore.Settings{Idle: semaphore.Some(m.limits.DefaultIdle)}, template.Settings)
	bytes := semaphoreBytes + len(q.Key)
	if needsScheduler(set) {
		bytes += schedulerBytes
	}

	switch {
	case set.MaxLease.Set && set.Lease.Value > set.MaxLease.Value:
		return code(semaphore.CodeInvalid)
	case !q.Create && !template.Capacity.Set:
		return code(semaphore.CodeNoSem)
	case capacity > 0 && q.Permits > capacity:
		return code(semaphore.CodeTooMany)
	case len(m.sems) >= m.limits.MaxSemaphores:
		return code(semaphore.CodeInvalid)
	case m.full(bytes):
		return code(semaphore.CodeOOM)
	}

	s := m.add(q.Key, capacity, set)
	s.implicit, s.fromClients = true, !template.Capacity.Set
	reply := use(s)
	if reply.Err != nil {
		m.sems = without(m.sems, s)
	}
	return reply
}

func (m *model) acquire(t semaphore.Ticket, s *modelSem, q semaphore.Acquire) semaphore.Reply {
	if s == nil {
		return m.firstUse(q, func(s *modelSem) semaphore.Reply { return m.acquire(t, s, q) })
	}

	if g := s.grant(q.Holder); g != nil {
		return m.reacquire(t, s, g, q)
	}
	if w := s.waiter(q.Holder); w != nil {
		return m.supersede(t, s, w, q)
	}
	absent := m.absentee(s, q.Holder)
	w := &modelWaiter{holder: q.Holder, group: q.Group, permits: q.Permits, priority: q.Priority, enqueued: m.now, arrival: absent.arrival}
	if w.arrival == 0 || absent.group != q.Group || q.Wait == 0 || s.occupied(w.rank()) {
		w.arrival = max(s.enqueued, uint64(m.now*1000)+uint64(24*time.Hour)) + 1
	}
	m.setRequest(w, t, q)
	defer m.serve(s)
	switch {
	case s.forbidden(q.Lease):
		return code(semaphore.CodeInvalid)
	case s.exceedsCapacity(q) || s.tooMany(q.Group, q.Permits, w.cost):
		return code(semaphore.CodeTooMany)
	case s.wouldBeNext(w) && s.fits(w):
		if !m.admit(s, &q, absent, true) {
			return code(semaphore.CodeOOM)
		}
		g := &modelGrant{holder: q.Holder, group: q.Group, label: q.Label, owner: q.Owner, ticket: t, cost: w.cost, capacity: w.capacity}
		m.issue(s, g, q.Permits, s.leaseOf(askedLease(q.Lease), us(m.limits.DefaultLease)))
		s.counters.GrantsImmediate++
		granted := m.describe(s, g, t, false)
		granted.Arrival, m.absent = absent.arrival, without(m.absent, absent)
		return semaphore.Reply{Value: granted}
	case q.Wait == 0:
		s.counters.Refused++
		return m.noPermit(s, demandOf(&q), m.now)
	case m.queueFull(s, q):
		return code(semaphore.CodeQueueFull)
	case !m.admit(s, &q, absent, false):
		return code(semaphore.CodeOOM)
	}
	w.label = q.Label
	s.enqueued = max(s.enqueued, w.arrival)
	s.place(w)
	m.absent = without(m.absent, absent)
	m.evictAbsentees(s)
	return semaphore.Reply{Value: Queued{}}
}

// exceedsCapacity checks PERMITS against the request's own number, if that counts.
func (s *modelSem) exceedsCapacity(q semaphore.Acquire) bool {
	if s.fromClients && q.Create {
		return q.Permits > q.Capacity
	}
	return s.limit(0) > 0 && q.Permits > s.limit(0)
}

func (m *model) setRequest(w *modelWaiter, t semaphore.Ticket, q semaphore.Acquire) {
	w.label, w.lease, w.defaultLease = q.Label, askedLease(q.Lease), us(m.limits.DefaultLease)
	w.owner, w.cost = q.Owner, max(1, q.Cost)
	w.capacity = q.Capacity
	w.end, w.graceEnd, w.ticket, w.generated = m.now+us(q.Wait), 0, t, q.GeneratedHolder
}

func (m *model) waiters() (n int) {
	for _, s := range m.sems {
		n += len(s.queue)
	}
	return n
}

func (m *model) reacquire(t semaphore.Ticket, s *modelSem, g *modelGrant, q semaphore.Acquire) semaphore.Reply {
	if otherOwner(q.Owner, g.owner) && !q.NewToken {
		return code(semaphore.CodeInUse)
	}
	if int64(len(g.slots)) != q.Permits || g.group != q.Group {
		return code(semaphore.CodeConflict)
	}
	if !q.NewToken || (g.owner != "" && g.owner == q.Owner) {
		if m.pastMaxHold(s, g) {
			return code(semaphore.CodeConflict)
		}
		g.ticket, g.revokeAt = semaphore.Ticket{}, 0
		return semaphore.Reply{Value: m.describe(s, g, t, true)}
	}
	if s.forbidden(q.Lease) {
		return code(semaphore.CodeInvalid)
	}
	if m.pastMaxHold(s, g) {
		return code(semaphore.CodeConflict)
	}
	if !m.admitRetry(&q, g.label, func() int { return len(q.Owner+q.Label) - len(g.owner+g.label) }) {
		return code(semaphore.CodeOOM)
	}
	s.counters.Renewals++
	s.grants = append(without(s.grants, g), g)
	g.owner = q.Owner
	g.label, g.ticket, g.revokeAt, g.fresh = q.Label, t, 0, true
	m.startLease(s, g, s.leaseOf(askedLease(q.Lease), us(m.limits.DefaultLease)))
	return semaphore.Reply{Value: m.describe(s, g, t, false)}
}

func (m *model) supersede(t semaphore.Ticket, s *modelSem, w *modelWaiter, q semaphore.Acquire) semaphore.Reply {
	switch {
	case otherOwner(q.Owner, w.owner) && !q.NewToken:
		return code(semaphore.CodeInUse)
	case w.permits != q.Permits || w.group != q.Group:
		return code(semaphore.CodeConflict)
	case q.Wait == 0:
		return m.noPermit(s, demandOf(&q), m.now)
	case s.forbidden(q.Lease):
		return code(semaphore.CodeInvalid)
	case s.exceedsCapacity(q) || s.tooMany(q.Group, q.Permits, q.Cost):
		return code(semaphore.CodeTooMany)
	case !m.admitRetry(&q, w.label, func() int { return 2 * (len(q.Owner+q.Label) - len(w.owner+w.label)) }):
		return code(semaphore.CodeOOM)
	}
	m.notify(w, code(semaphore.CodeSuperseded))
	m.setRequest(w, t, q)
	if w.priority != q.Priority {
		w.priority = q.Priority
		s.place(w)
	}
	m.serve(s)
	return semaphore.Reply{Value: Queued{}}
}

func (m *model) pastMaxHold(s *modelSem, g *modelGrant) bool {
	return s.set.MaxHold.Set && g.granted+us(s.set.MaxHold.Value) <= m.now
}

func (m *model) renew(s *modelSem, q semaphore.Renew) semaphore.Reply {
	answer := func(lease int64, reason semaphore.LeaseReason) semaphore.Reply {
		return semaphore.Reply{Value: semaphore.Number(lease), LeaseReason: reason}
	}
	if s == nil {
		return answer(0, semaphore.LeaseDeleted)
	}
	g := s.grant(q.Holder)
	switch {
	case s.forbidden(q.Lease):
		return code(semaphore.CodeInvalid)
	case g == nil || otherGroup(q.OnlyGroups, g.group):
		return answer(0, semaphore.LeaseNotHeld)
	case q.Token != 0 && g.token != q.Token:
		return answer(0, semaphore.LeaseReplaced)
	}
	g.ticket, g.revokeAt = semaphore.Ticket{}, 0

	promised := g.end
	if promised < 0 {
		last := s.leaseOf(0, us(m.limits.DefaultLease))
		if s.exceedsMaxLease(last) {
			last = us(s.set.MaxLease.Value)
		}
		promised = m.now + last
	}
	if m.pastMaxHold(s, g) {
		g.end = promised
		return answer(0, semaphore.LeaseMaxHold)
	}

	length := askedLease(q.Lease)
	if length == 0 {
		length = g.length
	}
	m.setLease(s, g, s.leaseOf(length, 0))
	s.counters.Renewals++
	if g.end < 0 {
		return number(-1)
	}
	reply := answer(max(1, (g.end-m.now)/1000), s.reason(g))

	if q.Lease > 0 {
		promised = min(promised, m.now+us(q.Lease))
	}
	g.end = max(g.end, promised)
	return reply
}

func (m *model) add(key string, capacity int64, set semaphore.Settings) *modelSem {
	m.lastID++
	s := &modelSem{id: m.lastID, name: key, capacity: capacity, set: merge(semaphore.Settings{}, set), unusedSince: m.now}
	s.scheduled = needsScheduler(s.set)
	m.configureThrottle(s)
	m.revise(s)
	m.sems = append(m.sems, s)
	return s
}

// merge applies the given settings.
func merge(have, given semaphore.Settings) semaphore.Settings {
	for _, p := range []struct {
		have  *semaphore.OptionalDuration
		given semaphore.OptionalDuration
	}{
		{&have.Lease, given.Lease}, {&have.MaxLease, given.MaxLease}, {&have.MaxHold, given.MaxHold},
		{&have.Quarantine, given.Quarantine}, {&have.Idle, given.Idle},
	} {
		if p.given.Set {
			*p.have = p.given
		}
	}
	return mergePolicy(have, given)
}

func contradictory(set semaphore.Settings) bool {
	return set.Lease.Set && set.MaxLease.Set && set.Lease.Value > set.MaxLease.Value
}

func (m *model) create(s *modelSem, q semaphore.Create) semaphore.Reply {
	if contradictory(q.Settings) {
		return code(semaphore.CodeInvalid)
	}
	if s == nil {
		if len(m.sems) >= m.limits.MaxSemaphores {
			return code(semaphore.CodeInvalid)
		}
		scheduled := needsScheduler(merge(semaphore.Settings{}, q.Settings))
		if m.full(semaphoreBytes + len(q.Key) + m.growthFor(new(modelSem), "", scheduled)) {
			return code(semaphore.CodeOOM)
		}
		m.add(q.Key, q.Capacity, q.Settings)
		m.lastToken = max(m.lastToken, q.MinToken)
		return semaphore.Reply{}
	}
	want := merge(s.set, q.Settings)
	if s.implicit {
		want.Idle = s.set.Idle
	}
	if !q.IfAbsent && (want != s.set || q.Capacity != s.limit(0)) {
		return code(semaphore.CodeConflict)
	}
	m.lastToken = max(m.lastToken, q.MinToken)
	setsCapacity := s.fromClients && q.Capacity == s.limit(0)
	if s.implicit || setsCapacity {
		m.revise(s)
	}
	if s.implicit {
		s.implicit, s.set.Idle, s.unusedSince = false, q.Settings.Idle, m.now
	}
	if setsCapacity {
		s.capacity, s.fromClients = q.Capacity, false
		m.rejectTooLarge(s)
	}
	return semaphore.Reply{}
}

func (m *model) resize(s *modelSem, q semaphore.Resize) semaphore.Reply {
	set := merge(s.set, q.Settings)
	if contradictory(set) {
		return code(semaphore.CodeInvalid)
	}
	if m.full(m.growthFor(s, "", needsScheduler(set))) {
		return code(semaphore.CodeOOM)
	}
	s.scheduled = s.scheduled || needsScheduler(set)
	if set.GroupRate != s.set.GroupRate || set.GroupBudget != s.set.GroupBudget {
		s.groupsFull = 0
	}
	s.set = set
	if q.Capacity.Set {
		s.capacity, s.fromClients = q.Capacity.Value, false
	} else if q.Reset && !s.fromClients {
		s.fromClients = true
		s.capacity = s.limit(0)
	}
	if s.implicit && (!q.Reset || q.Settings != semaphore.Settings{}) {
		s.implicit, s.set.Idle = false, q.Settings.Idle
	}
	if q.Settings.Idle.Set || q.Settings.Rate.Set || q.Settings.Budget.Set || q.Settings.GroupRate.Set || q.Settings.GroupBudget.Set {
		s.unusedSince = m.now
	}
	m.configureThrottle(s)
	m.rejectTooLarge(s)
	return semaphore.Reply{Value: s.usage()}
}

func (s *modelSem) usage() semaphore.Usage {
	next := cmp.Or(s.next(s.round), new(modelWaiter))
	return semaphore.Usage{Capacity: s.limit(next.capacity), InUse: s.inUse(), Available: s.room(next.capacity)}
}

func (m *model) delete(s *modelSem, q semaphore.Delete) semaphore.Reply {
	if len(s.grants) > 0 && !q.Force {
		return code(semaphore.CodeInUse)
	}
	for _, w := range s.queue {
		m.notify(w, code(semaphore.CodeNoSem))
	}
	m.sems = without(m.sems, s)
	return number(1)
}

// disconnect marks the waiters of a lost node.
func (m *model) disconnect(process uint64, grace time.Duration) {
	for _, s := range m.sems {
		for _, w := range s.queue {
			switch {
			case w.ticket.Process != process || w.graceEnd != 0:
			case w.generated:
				w.graceEnd = max(1, m.now)
			default:
				w.graceEnd = m.now + us(grace)
			}
		}
	}
}
