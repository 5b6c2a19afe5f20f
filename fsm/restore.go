package fsm

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// Restore reads a state that Snapshot.WriteTo wrote. It streams r and needs little memory besides the new
// State. It returns an error if the data is corrupt, has an unsupported version, or describes an invalid state.
func Restore(r io.Reader) (*State, error) {
	d := &decoder{src: r, buf: make([]byte, 0, 2*maxItemSize), state: New()}
	d.header()
	var id uint64
	for range d.items {
		id = d.semaphore(id)
	}
	d.absentees()
	d.schedulers()
	d.fill()
	if sum := d.checksum(); d.u32() != sum {
		d.failWith(errChecksum)
	}
	if err := d.end(); err != nil {
		return nil, fmt.Errorf("fsm: restore: %w", err)
	}
	return d.state, nil
}

// maxItemSize bounds the encoding of a list item, not counting lists inside it.
const maxItemSize = 4*maxText + 1024

// decoder reads a snapshot through a sliding window. A text that it returns is valid until the next item.
type decoder struct {
	reader           // the unread end of buf
	src    io.Reader // nil at EOF
	buf    []byte
	sum    uint32 // of the bytes before buf
	state  *State
	taken  []semaphore.Range // the slots of the current semaphore
}

// fill makes sure that the window contains the next item.
func (d *decoder) fill() {
	if len(d.rest) >= maxItemSize || d.src == nil || d.err != nil {
		return
	}
	d.sum = d.checksum()
	kept := copy(d.buf, d.rest)
	n, err := io.ReadFull(d.src, d.buf[kept:cap(d.buf)])
	d.buf = d.buf[:kept+n]
	d.rest = alias(d.buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		d.src = nil
	} else if err != nil {
		d.failWith(err)
	}
}

// checksum returns the checksum of all bytes decoded so far.
func (d *decoder) checksum() uint32 { return updateChecksum(d.sum, d.buf[:len(d.buf)-len(d.rest)]) }

// items reads the length of a list and iterates over it, until the first error.
func (d *decoder) items(yield func() bool) {
	for n := d.uvar(); n > 0 && d.err == nil; n-- {
		if d.fill(); !yield() {
			return
		}
	}
}

func (d *decoder) require(ok bool, problem string) {
	if !ok {
		d.fail(problem)
	}
}

func (d *decoder) nonNegative() int64 {
	n := d.svar()
	d.require(n >= 0, "negative number")
	return n
}

func (d *decoder) time() Time { return Time(d.nonNegative()) }

// header reads everything before the semaphores.
func (d *decoder) header() {
	s := d.state
	d.fill()
	d.require(d.take(len(snapshotMagic)) == snapshotMagic, "not a semserver snapshot")
	s.version = int(d.byte())
	if err := checkVersion(s.version); err != nil {
		d.failWith(err)
	}
	s.now, s.lastToken, s.lastID = d.time(), d.nonNegative(), d.uvar()
	d.require(s.now != never, "clock out of range")
	for _, total := range s.stats.totals() {
		*total = d.svar()
	}
	s.nodes = Nodes{Present: d.names(), Removed: d.names()}
	if err := s.nodes.check(); err != nil {
		d.failWith(err)
	}
	for range d.items {
		c := session{Session{strings.Clone(d.text()), d.uvar(), d.uvar()}, d.duration()}
		d.require(len(s.sessions) == 0 || s.sessions[len(s.sessions)-1].Node < c.Node, "sessions out of order")
		s.sessions = append(s.sessions, c)
	}
}

func (d *decoder) names() (names []string) {
	for range d.items {
		names = append(names, strings.Clone(d.text()))
	}
	return names
}

// semaphore reads a semaphore, rebuilds its indexes, and returns its ID.
func (d *decoder) semaphore(previousID uint64) uint64 {
	s := d.state
	rec := &record{id: d.uvar(), name: strings.Clone(d.text())}
	for _, n := range rec.numbers() {
		*n = d.svar()
	}
	rec.unusedSince, rec.lastArrival = d.time(), d.uvar()
	rec.implicit = d.bool()
	rec.provisional = d.bool()
	d.require(rec.implicit || !rec.provisional, "provisional capacity of a confirmed semaphore")
	d.require(previousID < rec.id && rec.id <= s.lastID, "semaphore ID out of order")
	d.require(s.byName[rec.name] == nil, "duplicate semaphore")
	d.require(checkCapacity(rec.capacity) == nil, "capacity out of range")
	d.require(rec.lastToken <= s.lastToken, "token out of range")
	t := rec.settings
	d.require(min(t.lease, t.maxLease, t.maxHold, t.quarantine, t.idle) >= 0, "negative setting")
	d.require(t.maxLease == 0 || t.lease <= t.maxLease, "LEASE above MAXLEASE")

	m := s.insert(rec)
	d.taken = d.taken[:0]
	d.quarantine(m)
	d.grants(m)
	d.require(m.slots.occupy(d.taken), "slot taken twice")
	d.queue(m)
	return rec.id
}

func (d *decoder) quarantine(m *sem) {
	previous := quarantined{until: -1}
	for range d.items {
		q := quarantined{until: d.time(), token: d.nonNegative(), group: strings.Clone(d.text()), slots: d.slots(nil)}
		d.require(previous.before(q), "quarantine out of order")
		d.state.addQuarantined(m, q)
		previous = q
	}
}

func (d *decoder) grants(m *sem) {
	var previous int64
	for range d.items {
		g := newGrant(d.texts())
		g.token, g.granted, g.end, g.length, g.revokeAt = d.svar(), d.time(), d.time(), d.nonNegative(), d.time()
		g.ticket, g.origin = d.ticket(), origin(d.byte())
		g.setSlots(d.slots(g.one[:0]))
		d.require(previous < g.token && g.token <= m.rec.lastToken, "token out of order")
		d.require(g.granted <= d.state.now, "grant from the future")
		d.require(m.grants.find(g.holder()) == nil, "duplicate holder")
		d.state.addGrant(m, g)
		previous = g.token
	}
}

func (d *decoder) queue(m *sem) {
	var previous uint64
	for range d.items {
		holder, group, owner, label := d.texts()
		w := &waiter{
			sortKey: d.uvar(), permits: d.svar(), lease: d.nonNegative(), defaultLease: d.svar(),
			enqueued: d.time(), end: d.time(), graceEnd: d.time(), ticket: d.ticket(), generated: d.bool(),
		}
		w.setText(holder, group, owner, label)
		w.arrival = d.uvar()
		w.priority = d.duration()
		d.require(previous < w.sortKey && 0 < w.arrival && w.arrival <= m.rec.lastArrival, "queue out of order")
		d.require(w.enqueued <= d.state.now, "waiter from the future")
		d.require(1 <= w.permits && w.permits <= semaphore.MaxCapacity, "permits out of range")
		d.require(0 <= w.priority && w.priority <= semaphore.MaxPriority, "priority out of range")
		d.require(m.waiter(holder) == nil && m.grants.find(holder) == nil, "duplicate holder")
		d.state.addWaiter(m, w)
		previous = w.sortKey
	}
}

func (d *decoder) absentees() {
	s := d.state
	var previous Time
	for range d.items {
		m, holder := s.byName[d.text()], strings.Clone(d.text())
		if m == nil {
			d.fail("absentee of an unknown semaphore")
			return
		}
		a := &absentee{
			key: m.rec.name, holderID: holder, group: strings.Clone(d.text()), owner: strings.Clone(d.text()),
			arrival: d.uvar(), until: d.time(),
		}
		d.require(previous <= a.until && a.until <= s.now.add(micros(semaphore.HangUpGrace)), "absentees out of order")
		d.require(0 < a.arrival && a.arrival <= m.rec.lastArrival, "position out of range")
		d.require(m.waiter(holder) == nil && m.grants.find(holder) == nil && s.absent.find(a.key, holder) == nil, "duplicate holder")
		s.absent.add(a)
		previous = a.until
	}
}

func (d *decoder) texts() (holder, group, owner, label string) {
	holderSize, size := d.uvar(), d.uvar()
	if holderSize > min(size, maxText) || size-holderSize > maxText {
		d.fail("text too long")
		return "", "", "", ""
	}
	holder, label = d.take(int(holderSize)), d.take(int(size-holderSize))
	return holder, d.text(), d.text(), label
}

// slots appends a list of ranges to dst, and records them as taken. They must ascend and not be adjacent.
func (d *decoder) slots(dst []semaphore.Range) []semaphore.Range {
	var lowest uint64
	for range d.items {
		first, more := d.uvar(), d.uvar()
		d.require(lowest <= first && max(first, more) <= semaphore.MaxCapacity, "slots out of order")
		r := semaphore.Range{First: int64(first), Last: int64(first + more)}
		dst, d.taken, lowest = append(dst, r), append(d.taken, r), first+more+2
	}
	d.require(len(dst) > 0, "no slots")
	return dst
}
