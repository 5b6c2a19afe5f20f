package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// Restore reads a state that Snapshot.WriteTo wrote. Damaged bytes, and bytes that are missing or left
// over, are errors; nothing is allocated by a length that is only announced.
func Restore(r io.Reader) (*State, error) {
	var text strings.Builder
	if _, err := io.Copy(&text, r); err != nil {
		return nil, fmt.Errorf("fsm: restore: %w", err)
	}
	version, body, err := openSnapshot(text.String())
	if err != nil {
		return nil, fmt.Errorf("fsm: restore: %w", err)
	}
	s := New()
	if err := s.restore(version, body); err != nil {
		return nil, fmt.Errorf("fsm: restore: %w", err)
	}
	return s, nil
}

// openSnapshot checks what frames a snapshot and returns its version and the rest.
func openSnapshot(text string) (byte, *reader, error) {
	if len(text) < len(snapshotMagic)+1+checksumSize || text[:len(snapshotMagic)] != snapshotMagic {
		return 0, nil, errTruncated
	}
	version := text[len(snapshotMagic)]
	if err := checkVersion(int(version)); err != nil {
		return 0, nil, err
	}
	end := len(text) - checksumSize
	trailer := &reader{rest: text[end:]}
	if trailer.u32() != checksum(text[:end]) {
		return 0, nil, errors.New("wrong checksum")
	}
	return version, &reader{rest: text[len(snapshotMagic)+1 : end]}, nil
}

// checksum sums up a text without a second copy of it.
func checksum(text string) (sum uint32) {
	buf := make([]byte, min(len(text), flushSize))
	for len(text) > 0 {
		n := copy(buf, text)
		sum = updateChecksum(sum, buf[:n])
		text = text[n:]
	}
	return sum
}

// time reads a time, which is never negative.
func (r *reader) time() Time { return Time(r.nonNegative()) }

// nonNegative reads a number that is stored signed and is never negative.
func (r *reader) nonNegative() int64 {
	n := r.svar()
	if n < 0 {
		r.fail("negative number")
	}
	return n
}

func (s *State) restore(version byte, r *reader) error {
	s.now, s.lastToken = r.time(), r.nonNegative()
	s.version, s.lastID = int(version), r.uvar()
	for _, total := range s.stats.totals() {
		*total = r.nonNegative()
	}
	s.nodes = Nodes{Present: r.names(), Removed: r.names()}
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		s.sessions = append(s.sessions, session{Session{strings.Clone(r.text()), r.uvar(), r.uvar()}, r.duration()})
	}
	if err := s.nodes.check(); err != nil {
		return err
	}
	before := uint64(0)
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		rec := r.record()
		if rec.id <= before || rec.id > s.lastID || s.byName[rec.name] != nil {
			r.fail("semaphores out of order")
		}
		before = rec.id
		s.restoreSem(r, rec)
	}
	return r.end()
}

func (r *reader) record() *record {
	rec := &record{id: r.uvar(), name: strings.Clone(r.text())}
	for _, n := range rec.numbers() {
		*n = r.nonNegative()
	}
	rec.unusedSince = r.time()
	rec.enqueued = r.uvar()
	rec.implicit = r.bool()
	if rec.capacity > semaphore.MaxCapacity {
		r.fail("capacity out of range")
	}
	if t := rec.settings; t.maxLease > 0 && t.lease > t.maxLease {
		r.fail("LEASE above MAXLEASE")
	}
	return rec
}

// restoreSem reads what belongs to a record, and computes what stands beside it.
func (s *State) restoreSem(r *reader, rec *record) {
	m := &sem{rec: rec, next: never, index: notInHeap}
	s.insert(m)
	taken := s.restoreQuarantine(r, m)
	taken = s.restoreGrants(r, m, taken)
	s.restoreQueue(r, m)
	if r.err != nil {
		return
	}
	if !m.slots.occupy(taken) {
		r.fail("slots taken twice")
		return
	}
	s.schedule(m)
}

func (s *State) restoreQuarantine(r *reader, m *sem) (taken []semaphore.Range) {
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		p := quarantined{until: r.time(), token: r.nonNegative(), slots: r.ranges(nil)}
		if m.rec.quarantine == nil {
			m.rec.quarantine = newQuarantine()
		}
		if last, ok := m.rec.quarantine.Max(); ok && !m.rec.quarantine.Less(last, p) {
			r.fail("quarantine out of order")
		}
		m.rec.quarantine.Set(p)
		m.quarantined += width(p.slots)
		s.stats.Quarantined += width(p.slots)
		taken = append(taken, p.slots...)
	}
	return taken
}

func (s *State) restoreGrants(r *reader, m *sem, taken []semaphore.Range) []semaphore.Range {
	before := int64(0)
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		g := r.grant()
		if r.err != nil {
			break
		}
		if g.token <= before || g.token > m.rec.lastToken || m.rec.lastToken > s.lastToken || g.granted > s.now {
			r.fail("grants out of order")
			break
		}
		if m.grants.find(g.holder()) != nil {
			r.fail("two live grants of one holder")
			break
		}
		before = g.token
		s.addGrant(m, g)
		taken = append(taken, g.slots()...)
	}
	return taken
}

func (r *reader) grant() *grant {
	g := newGrant(r.holderAndLabel())
	g.token, g.granted, g.end = r.nonNegative(), r.time(), r.time()
	g.length, g.revokeAt = r.nonNegative(), r.time()
	g.ticket, g.origin = r.ticket(), origin(r.byte())
	g.setSlots(r.ranges(nil))
	return g
}

// holderAndLabel returns parts of the snapshot, to be cloned.
func (r *reader) holderAndLabel() (holder, label string) {
	size, text := r.uvar(), r.longText()
	if size > maxText || int(size) > len(text) {
		r.fail("holder longer than its text")
		return "", ""
	}
	return text[:size], text[size:]
}

// ranges reads slots that ascend and do not touch.
func (r *reader) ranges(dst []semaphore.Range) []semaphore.Range {
	next, n := int64(0), r.uvar()
	if n == 0 {
		r.fail("no slots")
	}
	for ; n > 0 && r.err == nil; n-- {
		first, more := r.uvar(), r.uvar()
		if first > math.MaxInt64/2 || more > semaphore.MaxCapacity || int64(first) < next {
			r.fail("slots out of order")
			return nil
		}
		one := semaphore.Range{First: int64(first), Last: int64(first + more)}
		dst, next = append(dst, one), one.Last+2
	}
	return dst
}

func (s *State) restoreQueue(r *reader, m *sem) {
	before := uint64(0)
	for n := r.uvar(); n > 0 && r.err == nil; n-- {
		w := r.waiter()
		if r.err != nil {
			break
		}
		if w.position <= before || w.position > m.rec.enqueued || w.enqueued > s.now || m.waiter(w.holder()) != nil {
			r.fail("line out of order")
			break
		}
		if m.grants.find(w.holder()) != nil {
			r.fail("a holder that both waits and holds")
			break
		}
		before = w.position
		s.enqueue(m, w)
	}
}

func (r *reader) waiter() *waiter {
	w := &waiter{}
	holder, label := r.holderAndLabel()
	w.text, w.holderSize = concat(holder, label), uint16(len(holder))
	w.position = r.uvar()
	w.permits, w.lease, w.defaultLease = r.nonNegative(), r.nonNegative(), r.svar()
	w.enqueued, w.end, w.graceEnd = r.time(), r.time(), r.time()
	w.ticket, w.generated = r.ticket(), r.bool()
	if w.permits < 1 || w.permits > semaphore.MaxCapacity {
		r.fail("permits out of range")
	}
	return w
}

// occupy takes the places given, and says whether none was given twice.
func (s *slots) occupy(taken []semaphore.Range) bool {
	slices.SortFunc(taken, func(a, b semaphore.Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range taken {
		if r.First < s.top {
			return false
		}
		if r.First > s.top {
			if s.gaps == nil {
				s.gaps = new(btree.Map[int64, int64])
			}
			s.gaps.Set(s.top, r.First-1)
		}
		s.top = r.Last + 1
	}
	return true
}
