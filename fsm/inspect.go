package fsm

import (
	"math"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// read answers a request that only reads a semaphore. It calls describe only if the caller of Apply wants the reply.
func (s *State) read(key string, describe func(sem *semState) any) semaphore.Reply {
	sem := s.expireAndGet(key)
	if sem == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	if !s.wantReplies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: describe(sem)}
}

// Peek answers an Inspect or a Scan outside of the log, and panics for other requests. It changes nothing, so the reply
// describes the state as of the last entry.
func (s *State) Peek(request semaphore.Request) semaphore.Reply {
	if scan, ok := request.(semaphore.Scan); ok {
		return semaphore.Reply{Value: s.listKeys(scan)}
	}
	sem := s.byName.get(request.(semaphore.Inspect).Key)
	if sem == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	info := s.info(sem)
	info.WaitsEnded = int64(sem.rec.waitsEnded)
	return semaphore.Reply{Value: info}
}

// CursorBefore returns a cursor for semaphore.Holders that skips only the grants of other holders. Like Peek, it changes
// nothing. Tokens only grow, so the cursor also holds for every later state, unless a backup replaces the semaphore.
func (s *State) CursorBefore(key, holder string) uint64 {
	sem := s.byName.get(key)
	if sem == nil {
		return 0
	}
	if g := sem.grants.find(holder); g != nil {
		return uint64(g.token - 1)
	}
	return uint64(s.lastToken)
}

// checkToken answers whether a holder has a grant with exactly this token.
func (s *State) checkToken(req *semaphore.Check) semaphore.Reply {
	_, g := s.findGrant(req.Key, req.Holder, 0)
	if g == nil || g.token != req.Token || !glob.AllowsGroup(req.OnlyGroups, g.group()) {
		return no()
	}
	return yes()
}

// position answers a waiter's rank in the queue of its group.
func (s *State) position(req *semaphore.Position) semaphore.Reply {
	sem, w := s.findWaiter(req.Key, req.Holder)
	if w == nil || !s.wantReplies || !glob.AllowsGroup(req.OnlyGroups, w.group()) {
		return no()
	}

	ahead := countAhead(sem.queueOf(w.group()), w.sortKey)
	return semaphore.Reply{Value: semaphore.Number(ahead + 1)}
}

func (s *State) info(sem *semState) *semaphore.Info {
	rec := sem.rec
	usage := sem.usage()
	info := &semaphore.Info{
		Name:           rec.name,
		Usage:          usage,
		CapacitySource: sem.capacitySource(),
		Excess:         max(0, usage.InUse-usage.Capacity),
		Quarantined:    sem.quarantined,
		FencingRows:    max(usage.Capacity, sem.slots.top),
		Holders:        int64(sem.grants.len()),
		LastToken:      rec.lastToken,
		MinToken:       s.lastToken,
		Revision:       rec.revision,
		Settings:       rec.settings.Value(),
		Counters:       rec.counters.public(),
	}
	if sem.grants.len() > 0 {
		if next := sem.grants.first().deadline(); next != never {
			info.NextExpiry = semaphore.Some(s.until(next))
		}
	}
	if sem.waiters != nil {
		info.Waiters = int64(sem.waiters.len())
		info.LostNodeWaiters = int64(sem.waiters.disconnected)
		info.OldestWait = duration(s.now.sub(sem.waiters.oldest().enqueued))
		front := sem.frontWaiter()
		info.WaitReason = sem.waitReason(front.demand(), s.now)
	}

	sc := rec.scheduler
	if sc == nil {
		info.Groups = int64(len(sem.plainGroup()))
		return info
	}
	info.Groups = sc.listedGroups
	info.Paused = s.until(sc.throttle.pausedUntil)
	info.NextStart = s.until(sc.throttle.readyAt())
	info.BudgetAvailable = sc.throttle.budget.level(s.now)
	return info
}

// frontWaiter returns the next waiter, or the first in the queue if no group is eligible. The queue must not be empty.
func (sem *semState) frontWaiter() *waiter {
	if w := sem.nextWaiter(); w != nil {
		return w
	}
	_, first, _ := sem.rec.queue.Min()
	return first
}

// until returns the time until t, or 0 if it has passed.
func (s *State) until(t Time) time.Duration { return duration(max(0, t.sub(s.now))) }

func (c counters) public() semaphore.Counters {
	return semaphore.Counters{
		GrantsImmediate: c.grantsImmediate,
		GrantsWaited:    c.grantsWaited,
		Refused:         c.refused,
		WaitTimeouts:    c.waitTimeouts,
		WaitTotal:       duration(c.waitTotal),
		Releases:        c.releases,
		Renewals:        c.renewals,
		Expirations:     c.expirations,
		HeldTotal:       duration(c.heldTotal),
		CostTotal:       c.costTotal,
	}
}

// ascender visits items in the order of their keys, like btree.Map.Ascend.
type ascender[K, V any] = func(from K, visit func(K, V) bool)

// list calls add for up to count items after the cursor, which is the last key of the previous page. An item
// that exists throughout is therefore listed exactly once. It returns the next cursor, or 0 at the end.
func list[K int64 | uint64, V any](ascend ascender[K, V], cursor K, count int, add func(V)) (next uint64) {
	room := min(max(count, 1), semaphore.MaxCount)
	last := cursor
	ascend(cursor, func(key K, item V) bool {
		if key == cursor {
			return true // it was on the previous page
		}
		if room == 0 {
			next = uint64(last) // this item proves that there is another page
			return false
		}
		add(item)
		last = key
		room--
		return true
	})
	return next
}

// maxRangesPerPage bounds the reply to a Holders with WithSlots. It has room for any one grant.
const maxRangesPerPage = 5 * semaphore.MaxRanges

// listHolders lists grants by token, which is the order in which they were made.
func (s *State) listHolders(sem *semState, req semaphore.Holders) *semaphore.HolderPage {
	page := &semaphore.HolderPage{}
	lastToken := int64(min(req.Cursor, math.MaxInt64))
	ranges := 0
	page.Next = list(sem.rec.grants.ascend, lastToken, req.Count, func(g *grant) {
		var slots []semaphore.Range
		if req.WithSlots {
			slots = g.slots()
		}
		ranges += len(slots)
		if ranges > maxRangesPerPage {
			return
		}

		page.Rows = append(page.Rows, semaphore.HolderRow{
			Holder:    g.holder(),
			Token:     g.token,
			Slot:      g.slots()[0].First,
			Permits:   g.permits(),
			Remaining: remaining(g.end, s.now),
			Held:      duration(s.now.sub(g.granted)),
			Label:     g.label(),
			Group:     g.group(),
			Cost:      g.cost(),
			Slots:     slots,
		})
	})

	if ranges > maxRangesPerPage {
		page.Next = uint64(page.Rows[len(page.Rows)-1].Token)
	}
	return page
}

// listWaiters lists the waiters of all groups by sort key.
func (s *State) listWaiters(sem *semState, req semaphore.Waiters) *semaphore.WaiterPage {
	page := &semaphore.WaiterPage{}
	if sem.waiters == nil {
		return page
	}
	page.Next = list(sem.rec.queue.Ascend, req.Cursor, req.Count, func(w *waiter) {
		page.Rows = append(page.Rows, semaphore.WaiterRow{
			Holder:    w.holder(),
			Permits:   w.permits,
			Waited:    duration(s.now.sub(w.enqueued)),
			Remaining: s.until(w.deadline()),
			Label:     w.label(),
			Group:     w.group(),
			Priority:  w.priority,
			Cost:      w.cost,
		})
	})
	return page
}

// listGroups lists groups in the order of creation.
func (s *State) listGroups(sem *semState, req semaphore.Groups) *semaphore.GroupPage {
	page := &semaphore.GroupPage{}
	sc := sem.rec.scheduler
	if sc == nil {
		if req.Cursor == 0 && req.Group == "" {
			page.Rows = sem.plainGroup()
		}
		return page
	}

	add := func(name string) {
		g := sc.byName.get(name)
		if g == nil || !g.listed() {
			return
		}
		current := sc.currentThrottle(g, s.now)
		ownRate, ownBudget := g.ownBuckets()
		row := semaphore.GroupRow{
			Group:           g.name,
			InUse:           g.held,
			Waiters:         int64(g.queue.Len()),
			Limit:           sc.limit(g),
			Weight:          g.effectiveWeight(),
			OwnLimit:        g.limit,
			OwnRate:         ownRate,
			OwnBudget:       ownBudget,
			Paused:          s.until(current.pausedUntil),
			NextStart:       s.until(current.readyAt()),
			Rate:            current.rate.limit,
			Budget:          current.budget.limit,
			BudgetAvailable: current.budget.level(s.now),
		}
		if w := g.head(); w != nil {
			row.WaitReason = sem.waitReason(w.demand(), s.now)
		}
		page.Rows = append(page.Rows, row)
	}

	if req.HasGroup {
		add(req.Group)
		return page
	}
	page.Next = list(sc.groups.Ascend, req.Cursor, req.Count, func(stored storedGroup) { add(stored.name) })
	return page
}

// plainGroup returns the row for the only group of a plain semaphore, or no row if nothing is held, queued or in
// quarantine.
func (sem *semState) plainGroup() []semaphore.GroupRow {
	if sem.unused() && sem.quarantined == 0 {
		return nil
	}
	row := semaphore.GroupRow{InUse: sem.taken(), Waiters: int64(sem.waiterCount()), Limit: semaphore.NoLimit, Weight: 1}
	if row.Waiters > 0 {
		row.WaitReason = semaphore.WaitCapacity
	}
	return []semaphore.GroupRow{row}
}

// scan lists semaphores in the order of creation. It expires nothing, so it can list an idle semaphore that
// the sweep has not reached yet.
func (s *State) scan(req semaphore.Scan) semaphore.Reply {
	if !s.wantReplies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: s.listKeys(req)}
}

func (s *State) listKeys(req semaphore.Scan) *semaphore.KeyPage {
	page := &semaphore.KeyPage{}
	page.Next = list(s.records.Ascend, req.Cursor, req.Count, func(r *record) { page.Keys = append(page.Keys, r.name) })
	return page
}
