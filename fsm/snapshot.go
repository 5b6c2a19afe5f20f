package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tidwall/btree"
)

// A snapshot consists of snapshotMagic, the version, the clock and totals, the nodes, the sessions, the
// semaphores by ID, the absentees, the schedulers, and a CRC-32C. Each semaphore has its record, its quarantine by
// deadline, its grants by token and its waiters by position. Derived data is omitted.
const (
	snapshotMagic = "semserver state\n"
	flushSize     = 64 << 10
)

// Snapshot is an immutable view of a State. It can be used from another goroutine while the State changes,
// and any number can be open at once.
type Snapshot struct {
	version   int
	sessions  []session
	now       Time
	lastToken int64
	lastID    uint64
	stats     Stats
	nodes     Nodes
	records   *btree.Map[uint64, *record]
	absent    *btree.Map[uint64, *absentee]
}

// Snapshot returns the current state in constant time. It starts a new epoch: records, grants and waiters of
// earlier epochs are copied before they are modified.
func (s *State) Snapshot() *Snapshot {
	s.epoch++
	return &Snapshot{
		version: s.version, sessions: slices.Clone(s.sessions),
		now: s.now, lastToken: s.lastToken, lastID: s.lastID,
		stats: s.stats, nodes: s.nodes, records: s.records.Copy(), absent: s.absent.all.Copy(),
	}
}

var errReleased = errors.New("fsm: snapshot: released")

// WriteTo writes the snapshot in the format of its version. The bytes depend only on the applied log. It can
// be called more than once.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	if sn.records == nil {
		return 0, errReleased
	}
	e := &encoder{w: w}
	e.buf = append(append(e.buf, snapshotMagic...), byte(sn.version))
	e.svar(int64(sn.now), sn.lastToken)
	e.uvar(sn.lastID)
	for _, total := range sn.stats.totals() {
		e.svar(*total)
	}
	e.names(sn.nodes.Present)
	e.names(sn.nodes.Removed)
	e.uvar(uint64(len(sn.sessions)))
	for _, c := range sn.sessions {
		e.buf = appendText(e.buf, c.Node)
		e.uvar(c.Process, c.Next)
		e.svar(int64(c.grace))
	}
	e.uvar(uint64(sn.records.Len()))
	sn.records.Scan(func(_ uint64, r *record) bool {
		e.record(r)
		return e.err == nil
	})
	e.absentees(sn.absent)
	sn.records.Scan(func(_ uint64, r *record) bool {
		e.scheduler(r.scheduler)
		return e.err == nil
	})
	e.flush()
	e.buf = binary.LittleEndian.AppendUint32(e.buf, e.sum)
	e.flush()
	if e.err != nil {
		return e.n, fmt.Errorf("fsm: snapshot: %w", e.err)
	}
	return e.n, nil
}

// Release frees the snapshot. It must not run concurrently with WriteTo.
func (sn *Snapshot) Release() { sn.records, sn.absent = nil, nil }

// totals returns the counters in the order of their encoding. Restore recomputes the gauges.
func (t *Stats) totals() [8]*int64 {
	return [...]*int64{
		&t.Granted, &t.Revoked, &t.Released, &t.Renewed, &t.Expired,
		&t.Refused, &t.TimedOut, &t.Removed,
	}
}

// numbers returns the numeric fields in the order of their encoding.
func (r *record) numbers() [16]*int64 {
	t, c := &r.settings, &r.counters
	return [...]*int64{
		&r.capacity, &r.lastToken, &t.lease, &t.maxLease, &t.maxHold, &t.quarantine, &t.idle,
		&c.grantsImmediate, &c.grantsWaited, &c.refused, &c.waitTimeouts, &c.waitTotal,
		&c.releases, &c.renewals, &c.expirations, &c.heldTotal,
	}
}

// encoder buffers and checksums the output. After an error it writes nothing.
type encoder struct {
	w   io.Writer
	buf []byte
	sum uint32
	n   int64
	err error
}

func (e *encoder) flush() {
	if e.err == nil {
		var n int
		n, e.err = e.w.Write(e.buf)
		e.n += int64(n)
	}
	e.sum = updateChecksum(e.sum, e.buf)
	e.buf = e.buf[:0]
}

func (e *encoder) uvar(numbers ...uint64) {
	for _, n := range numbers {
		e.buf = binary.AppendUvarint(e.buf, n)
	}
}

func (e *encoder) svar(numbers ...int64) {
	for _, n := range numbers {
		e.buf = binary.AppendVarint(e.buf, n)
	}
}

func (e *encoder) flushIfFull() {
	if len(e.buf) >= flushSize {
		e.flush()
	}
}

func (e *encoder) record(r *record) {
	e.flushIfFull()
	e.uvar(r.id)
	e.buf = appendText(e.buf, r.name)
	for _, n := range r.numbers() {
		e.svar(*n)
	}
	e.svar(int64(r.unusedSince))
	e.uvar(r.lastArrival)
	e.buf = appendBool(e.buf, r.implicit)
	e.buf = appendBool(e.buf, r.provisional)
	e.quarantine(r)
	e.uvar(uint64(r.grants.Len()))
	r.grants.Scan(func(_ int64, g *grant) bool {
		e.grant(g)
		return e.err == nil
	})
	if r.queue == nil {
		e.uvar(0)
		return
	}
	e.uvar(uint64(r.queue.Len()))
	r.queue.Scan(func(_ uint64, w *waiter) bool {
		e.waiter(w)
		return e.err == nil
	})
}

func (e *encoder) quarantine(r *record) {
	if r.quarantine == nil {
		e.uvar(0)
		return
	}
	e.uvar(uint64(r.quarantine.Len()))
	r.quarantine.Scan(func(q quarantined) bool {
		e.flushIfFull()
		e.svar(int64(q.until), q.token)
		e.name(q.group)
		e.buf = appendRanges(e.buf, q.slots)
		return e.err == nil
	})
}

func (e *encoder) grant(g *grant) {
	e.flushIfFull()
	e.texts(g.holder(), g.group(), g.owner(), g.label())
	e.svar(g.token, int64(g.granted), int64(g.end), g.length, int64(g.revokeAt))
	e.buf = appendTicket(e.buf, g.ticket)
	e.buf = append(e.buf, byte(g.origin))
	e.buf = appendRanges(e.buf, g.slots())
}

func (e *encoder) waiter(w *waiter) {
	e.flushIfFull()
	e.texts(w.holder(), w.group(), w.owner(), w.label())
	e.uvar(w.sortKey)
	e.svar(w.permits, w.lease, w.defaultLease, int64(w.enqueued), int64(w.end), int64(w.graceEnd))
	e.buf = appendTicket(e.buf, w.ticket)
	e.buf = appendBool(e.buf, w.generated)
	e.uvar(w.arrival)
	e.svar(int64(w.priority))
}

func (e *encoder) texts(holder, group, owner, label string) {
	e.uvar(uint64(len(holder)), uint64(len(holder)+len(label)))
	e.buf = append(append(e.buf, holder...), label...)
	e.name(group)
	e.name(owner)
}

// name writes a group or an owner.
func (e *encoder) name(name string) {
	e.buf = appendText(e.buf, name)
}

func (e *encoder) scheduler(sc *scheduler) {
	e.flushIfFull()
	if e.buf = appendBool(e.buf, sc != nil); sc == nil {
		return
	}
	e.svar(sc.groupLimit, sc.maxWaiters, sc.rate, sc.period, int64(sc.pausedUntil))
	e.uvar(sc.serial)
	e.buf = appendBool(e.buf, sc.multiTenant)
	e.uvar(uint64(sc.starts.Len()))
	sc.starts.Scan(func(token int64, st start) bool {
		e.svar(token, int64(st.at), st.permits)
		return true
	})
	e.uvar(uint64(sc.groups.Len()))
	sc.groups.Scan(func(_ uint64, g groupRecord) bool {
		e.flushIfFull()
		e.name(g.name)
		e.uvar(g.id, g.turn)
		e.svar(g.taken)
		e.buf = appendOptionalInt(appendOptionalInt(e.buf, g.limit), g.weight)
		return e.err == nil
	})
}

func (e *encoder) absentees(all *btree.Map[uint64, *absentee]) {
	e.uvar(uint64(all.Len()))
	all.Scan(func(_ uint64, a *absentee) bool {
		e.flushIfFull()
		e.buf = appendText(appendText(e.buf, a.key), a.holderID)
		e.name(a.group)
		e.name(a.owner)
		e.uvar(a.arrival)
		e.svar(int64(a.until))
		return e.err == nil
	})
}

func (e *encoder) names(ids []string) {
	e.uvar(uint64(len(ids)))
	for _, id := range ids {
		e.buf = appendText(e.buf, id)
	}
}
