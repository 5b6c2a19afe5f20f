package fsm

import (
	"cmp"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func (m *model) scan(q semaphore.Scan) semaphore.Reply {
	page := &semaphore.KeyPage{}
	last := uint64(0)
	for _, s := range m.sems {
		switch {
		case uint64(s.id) <= q.Cursor:
		case len(page.Keys) == q.Count:
			page.Next = last
		default:
			last = uint64(s.id)
			page.Keys = append(page.Keys, s.name)
		}
	}
	return semaphore.Reply{Value: page}
}

func (m *model) list(s *modelSem, q semaphore.Request) semaphore.Reply {
	switch q := q.(type) {
	case semaphore.Holders:
		page := &semaphore.HolderPage{}
		for _, g := range s.grants {
			switch {
			case uint64(g.token) <= q.Cursor:
			case len(page.Rows) == q.Count:
				page.Next = uint64(page.Rows[q.Count-1].Token)
			default:
				page.Rows = append(page.Rows, semaphore.HolderRow{
					Holder: g.holder, Token: g.token, Slot: g.slots[0], Permits: int64(len(g.slots)), Label: g.label, Group: g.group, Cost: g.cost,
					Remaining: m.remaining(g.end), Held: time.Duration(m.now-g.granted) * time.Microsecond,
				})
			}
		}
		return semaphore.Reply{Value: page}
	case semaphore.Groups:
		return semaphore.Reply{Value: m.groupPage(s)}
	case semaphore.Waiters:
		return semaphore.Reply{Value: m.listWaiters(s, q)}
	}
	return semaphore.Reply{Value: m.info(s)}
}

func (m *model) listWaiters(s *modelSem, q semaphore.Waiters) *semaphore.WaiterPage {
	page := &semaphore.WaiterPage{}
	last := uint64(0)
	for _, w := range s.queue {
		end := w.end
		if w.graceEnd != 0 {
			end = min(end, w.graceEnd)
		}
		switch {
		case w.sortKey <= q.Cursor:
		case len(page.Rows) == q.Count:
			page.Next = last
		default:
			last = w.sortKey
			page.Rows = append(page.Rows, semaphore.WaiterRow{
				Holder: w.holder, Permits: w.permits, Label: w.label, Group: w.group, Remaining: m.remaining(end),
				Priority: w.priority, Cost: w.cost, Waited: time.Duration(m.now-w.enqueued) * time.Microsecond,
			})
		}
	}
	return page
}

func (m *model) info(s *modelSem) *semaphore.Info {
	info := &semaphore.Info{
		Name: s.name, Usage: s.usage(), Holders: int64(len(s.grants)), Waiters: int64(len(s.queue)),
		LastToken: s.lastToken, MinToken: m.lastToken, Revision: s.revision, Settings: s.set, Counters: s.counters, FencingRows: s.usage().Capacity,
	}
	if s.fromClients {
		info.CapacitySource = semaphore.CapacityFromClients
	}
	info.Excess = max(0, info.InUse-info.Capacity)
	info.Quarantined = int64(len(s.taken())) - info.InUse
	for _, slot := range s.taken() {
		info.FencingRows = max(info.FencingRows, slot+1)
	}
	next := int64(-1)
	for _, g := range s.grants {
		end := g.end
		if g.revokeAt != 0 && (end < 0 || g.revokeAt < end) {
			end = g.revokeAt
		}
		if end >= 0 && (next < 0 || end < next) {
			next = end
		}
	}
	if next >= 0 {
		info.NextExpiry = semaphore.Some(m.remaining(next))
	}
	info.Groups, info.Paused, info.NextStart = int64(len(s.rows())), m.until(s.throttle.pausedUntil), m.until(s.throttle.ready())
	info.BudgetAvailable = s.throttle.budget.level(Time(m.now))
	if len(s.queue) > 0 {
		front := cmp.Or(s.next(s.round), s.queue[0])
		info.WaitReason = s.waitReason(front.demand(), m.now)
	}
	for _, w := range s.queue {
		info.OldestWait = max(info.OldestWait, time.Duration(m.now-w.enqueued)*time.Microsecond)
		if w.graceEnd != 0 {
			info.LostNodeWaiters++
		}
	}
	return info
}
