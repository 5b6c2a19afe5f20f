package fsm

import "strings"

// schedulers reads the schedulers. They come last, so that restoring the waiters does not move any group's turn.
func (d *decoder) schedulers() {
	s := d.state
	s.records.Scan(func(_ uint64, rec *record) bool {
		m := s.byName[rec.name]
		if d.fill(); d.bool() {
			rec.scheduler = d.scheduler(rec)
		}
		d.rebuildGroups(m)
		for _, w := range m.queued() {
			d.require(m.checkPermits(w.group(), w.permits) == nil, "permits out of range")
		}
		w := m.nextWaiter()
		d.require(w == nil || !m.canGrant(w.permits), "next waiter could have been granted")
		s.schedule(m)
		return d.err == nil
	})
}

func (d *decoder) scheduler(rec *record) *scheduler {
	sc := &scheduler{
		policy:      policy{groupLimit: d.svar(), maxWaiters: d.svar(), rate: d.svar(), period: d.svar()},
		pausedUntil: d.time(), serial: d.uvar(), multiTenant: d.bool(), byName: make(map[string]*group),
	}
	d.require(sc.check() == nil, "setting out of range")
	for range d.items {
		token, st := d.svar(), start{at: d.time(), permits: d.svar()}
		lastToken, last, _ := sc.starts.Max()
		d.require(lastToken < token && token <= rec.lastToken && last.at <= st.at && st.at <= d.state.now, "starts out of order")
		d.require(st.permits > 0 && sc.rate > 0, "start without permits or rate")
		sc.addStart(token, st)
	}
	turns := make(map[uint64]bool)
	for range d.items {
		g := groupRecord{
			name: strings.Clone(d.text()), id: d.uvar(), turn: d.uvar(), taken: d.nonNegative(),
			override: override{limit: d.optionalInt(), weight: d.optionalInt()},
		}
		lastID, _, _ := sc.groups.Max()
		d.require(lastID < g.id && max(g.id, g.turn) <= sc.serial, "groups out of order")
		d.require(sc.byName[g.name] == nil && !turns[g.turn], "duplicate group or turn")
		d.require(g.check() == nil, "override out of range")
		sc.addGroup(g)
		turns[g.turn] = true
	}
	return sc
}

// rebuildGroups assigns the permits, waiters and absentees of m to their groups.
func (d *decoder) rebuildGroups(m *sem) {
	sc := m.rec.scheduler
	update := func(name string, change func(g *group)) {
		if sc != nil && sc.byName[name] != nil {
			change(sc.byName[name])
		} else {
			d.require(sc == nil && name == "", "unknown group")
		}
	}
	for _, grant := range m.grants.heap {
		update(grant.group(), func(g *group) { g.held += grant.permits() })
	}
	if m.rec.quarantine != nil {
		for _, q := range m.rec.quarantine.Items() {
			update(q.group, func(g *group) { g.held += width(q.slots) })
		}
	}
	for _, w := range m.queued() {
		update(w.group(), func(g *group) { g.queue.Load(w.sortKey, w) })
	}
	if set := d.state.absent.byKey[m.rec.name]; set != nil {
		for _, a := range set.heap {
			update(a.group, func(g *group) { g.absent++ })
		}
	}
	if sc == nil {
		return
	}
	for _, rec := range sc.groups.Values() {
		g := sc.byName[rec.name]
		d.require(g.listed() || g.inRound(), "unused group")
		sc.track(g)
	}
}
