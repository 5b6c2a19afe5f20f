package fsm

import (
	"sort"

	"github.com/semserver/semserver/semaphore"
)

// read executes a request that only reads a semaphore.
func (s *State) read(q semaphore.Request) semaphore.Reply {
	m := s.expireAndGet(q.Semaphore())
	if !s.wantReplies {
		return semaphore.Reply{}
	}
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	switch q := q.(type) {
	case semaphore.Inspect:
		return semaphore.Reply{Value: s.info(m)}
	case semaphore.Holders:
		return semaphore.Reply{Value: s.listHolders(m, q)}
	case semaphore.Waiters:
		return semaphore.Reply{Value: s.listWaiters(m, q)}
	case semaphore.Groups:
		return semaphore.Reply{Value: m.listGroups(q)}
	default: // Reconcile has nothing to repair, because free permits are computed and not stored.
		return semaphore.Reply{Value: semaphore.Number(0)}
	}
}

// checkToken answers whether a holder has a grant with exactly this token.
func (s *State) checkToken(q *semaphore.Check) semaphore.Reply {
	if _, g := s.held(q.Key, q.Holder, q.Token); g == nil || q.Token == 0 {
		return no()
	}
	return yes()
}

// position answers a waiter's rank in its group, by binary search over the counted B-tree.
func (s *State) position(q *semaphore.Position) semaphore.Reply {
	m, w := s.waiting(q.Key, q.Holder)
	if w == nil || !s.wantReplies {
		return no()
	}
	queue := m.queueOf(w.group())
	ahead := sort.Search(queue.Len(), func(i int) bool {
		position, _, _ := queue.GetAt(i)
		return position >= w.sortKey
	})
	return semaphore.Reply{Value: semaphore.Number(ahead + 1)}
}

func (s *State) info(m *sem) *semaphore.Info {
	rec := m.rec
	info := &semaphore.Info{
		Name:        rec.name,
		Usage:       m.usage(),
		Excess:      max(0, m.inUse-rec.capacity),
		Quarantined: m.quarantined,
		FencingRows: max(rec.capacity, m.slots.top),
		Holders:     int64(m.grants.len()),
		LastToken:   rec.lastToken,
		Settings:    rec.settings.Value(),
		Counters:    rec.counters.public(),
	}
	if m.grants.len() > 0 {
		if next := m.grants.first().deadline(); next != never {
			info.NextExpiry = semaphore.Some(duration(next.sub(s.now)))
		}
	}
	if m.waiters != nil {
		rec.queue.Scan(func(_ uint64, w *waiter) bool {
			info.OldestWait = max(info.OldestWait, duration(s.now.sub(w.enqueued)))
			return w.priority > 0 // only then can an earlier arrival be behind w
		})
		info.Waiters, info.LostNodeWaiters = int64(m.waiters.len()), int64(m.waiters.disconnected)
	}
	s.addSchedulerInfo(m, info)
	return info
}

func (s *State) addSchedulerInfo(m *sem, info *semaphore.Info) {
	sc := m.rec.scheduler
	if sc == nil {
		info.Groups = int64(len(m.plainGroup()))
		return
	}
	permits := int64(1)
	if w := m.nextWaiter(); w != nil {
		permits = w.permits
	}
	info.Groups = sc.listedGroups
	info.Paused = duration(max(0, sc.pausedUntil.sub(s.now)))
	info.NextStart = duration(max(0, sc.nextStart(permits, semaphore.MaxRate).sub(s.now)))
}

func (c counters) public() semaphore.Counters {
	return semaphore.Counters{
		GrantsImmediate: c.grantsImmediate, GrantsWaited: c.grantsWaited, Refused: c.refused,
		WaitTimeouts: c.waitTimeouts, WaitTotal: duration(c.waitTotal),
		Releases: c.releases, Renewals: c.renewals, Expirations: c.expirations, HeldTotal: duration(c.heldTotal),
	}
}

// list calls add for up to count items after the cursor, which is the last key of the previous page. An item
// that exists throughout is therefore listed exactly once. It returns the next cursor, or 0 at the end.
func list[K int64 | uint64, V any](ascend func(from K, visit func(K, V) bool), cursor K, count int, add func(V)) (next uint64) {
	count = min(max(count, 1), semaphore.MaxCount)
	last := cursor
	ascend(cursor, func(key K, item V) bool {
		if key == cursor {
			return true
		}
		if count == 0 {
			next = uint64(last)
			return false
		}
		add(item)
		last = key
		count--
		return true
	})
	return next
}

// listHolders lists grants by token, which is the order in which they were made.
func (s *State) listHolders(m *sem, q semaphore.Holders) *semaphore.HolderPage {
	page := &semaphore.HolderPage{}
	page.Next = list(m.rec.grants.Ascend, int64(min(q.Cursor, semaphore.MaxCapacity)), q.Count, func(g *grant) {
		page.Rows = append(page.Rows, semaphore.HolderRow{
			Holder: g.holder(), Token: g.token, Slot: g.slots()[0].First, Permits: g.permits(),
			Remaining: remaining(g.end, s.now), Held: duration(s.now.sub(g.granted)), Label: g.label(), Group: g.group(),
		})
	})
	return page
}

// listWaiters lists the waiters of all groups by position.
func (s *State) listWaiters(m *sem, q semaphore.Waiters) *semaphore.WaiterPage {
	page := &semaphore.WaiterPage{}
	if m.waiters == nil {
		return page
	}
	page.Next = list(m.rec.queue.Ascend, q.Cursor, q.Count, func(w *waiter) {
		page.Rows = append(page.Rows, semaphore.WaiterRow{
			Holder: w.holder(), Permits: w.permits, Waited: duration(s.now.sub(w.enqueued)),
			Remaining: duration(w.deadline().sub(s.now)), Label: w.label(), Group: w.group(),
		})
	})
	return page
}

// listGroups lists groups in the order of creation.
func (m *sem) listGroups(q semaphore.Groups) *semaphore.GroupPage {
	page, sc := &semaphore.GroupPage{}, m.rec.scheduler
	if sc == nil {
		if q.Cursor == 0 {
			page.Rows = m.plainGroup()
		}
		return page
	}
	page.Next = list(sc.groups.Ascend, q.Cursor, q.Count, func(rec storedGroup) {
		if g := sc.byName[rec.name]; g.listed() {
			page.Rows = append(page.Rows, semaphore.GroupRow{
				Group: g.name, InUse: g.held, Waiters: int64(g.queue.Len()), Limit: sc.limit(g), Weight: g.effectiveWeight(),
			})
		}
	})
	return page
}

// plainGroup lists the only group of a plain semaphore, if it is in use.
func (m *sem) plainGroup() []semaphore.GroupRow {
	if m.unused() && m.quarantined == 0 {
		return nil
	}
	row := semaphore.GroupRow{InUse: m.inUse + m.quarantined, Limit: semaphore.NoLimit, Weight: 1}
	if m.waiters != nil {
		row.Waiters = int64(m.waiters.len())
	}
	return []semaphore.GroupRow{row}
}

// scan lists semaphores in the order of creation. It expires nothing, so it can list an idle semaphore that
// the sweep has not reached yet.
func (s *State) scan(q semaphore.Scan) semaphore.Reply {
	if !s.wantReplies {
		return semaphore.Reply{}
	}
	page := &semaphore.KeyPage{}
	page.Next = list(s.records.Ascend, q.Cursor, q.Count, func(r *record) { page.Keys = append(page.Keys, r.name) })
	return semaphore.Reply{Value: page}
}
