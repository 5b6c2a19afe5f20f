package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"unique"

	"github.com/semserver/semserver/semaphore"
)

// ReadSnapshot reads a state that Snapshot.WriteTo wrote. It streams r and needs little memory besides the new
// State. It returns an error if the data is corrupt, has an unsupported version, or describes an invalid state.
//
// The checksum is at the end, so ReadSnapshot builds the state from data that it cannot trust yet. It therefore checks
// the invariants of each item before it adds the item.
//
// It accepts a state that is only badly scheduled, such as one with a waiter that could have been granted. All nodes
// have the same snapshot, so a harmless bug in the scheduler would otherwise keep all of them from starting. It does not
// repair such a state either, because the nodes that keep running would not. The tests check the scheduling.
func ReadSnapshot(r io.Reader) (*State, error) {
	in := &snapshotReader{src: bufio.NewReaderSize(r, flushSize)}
	in.buf.Grow(flushSize) // unmarshal uses the spare capacity
	state, err := in.readAll()
	if err != nil {
		return nil, fmt.Errorf("fsm: read snapshot: %w", err)
	}
	return state, nil
}

// snapshotReader builds a State from a snapshot.
type snapshotReader struct {
	src   *bufio.Reader
	buf   bytes.Buffer // the result of the last read
	sum   uint32       // checksum of all bytes read
	state *State       // the one that is being read
}

// readBytes returns the next bytes, which are valid until the next call.
func (in *snapshotReader) readBytes(size int64) ([]byte, error) {
	// The buffer grows only as data arrives, so a corrupt size cannot cause a huge allocation.
	in.buf.Reset()
	_, err := io.CopyN(&in.buf, in.src, size)
	if errors.Is(err, io.EOF) {
		return nil, errTruncated
	}
	if err != nil {
		return nil, err
	}
	in.sum = updateChecksum(in.sum, in.buf.Bytes())
	return in.buf.Bytes(), nil
}

func (in *snapshotReader) readU32() (uint32, error) {
	data, err := in.readBytes(u32Size)
	if err != nil {
		return 0, err
	}
	return binary.LittleEndian.Uint32(data), nil
}

func (in *snapshotReader) readMessage(m message) error {
	size, err := in.readU32()
	if err != nil {
		return err
	}
	data, err := in.readBytes(int64(size))
	if err != nil {
		return err
	}
	return unmarshal(data, m)
}

// repeat calls readItem count times, or until it fails.
func repeat(count int, readItem func() error) error {
	if count < 0 {
		return errors.New("negative count")
	}
	for range count {
		if err := readItem(); err != nil {
			return err
		}
	}
	return nil
}

func (in *snapshotReader) readAll() (*State, error) {
	version, err := in.readVersion()
	if err != nil {
		return nil, err
	}
	header, err := in.readState(version)
	if err != nil {
		return nil, err
	}
	state := in.state

	if header.restore != nil {
		if _, err := in.readState(version); err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		if in.state.stats.Waiters > 0 || in.state.absent.all.Len() > 0 {
			return nil, errors.New("restore with waiters")
		}
		state.restore = &pendingRestore{storedRestore: *header.restore, state: in.state}
	}
	if err := in.readEnd(); err != nil {
		return nil, err
	}
	return state, nil
}

// readState sets in.state to the next state in the snapshot, without its restore.
func (in *snapshotReader) readState(version int) (*snapshotHeader, error) {
	in.state = New()
	in.state.version = version
	header, err := in.readHeader()
	if err != nil {
		return nil, err
	}
	if err := repeat(header.semaphores, in.readSemaphore); err != nil {
		return nil, err
	}
	if err := repeat(header.absentees, in.readAbsentee); err != nil {
		return nil, err
	}

	// The absentees come last in a snapshot, and each group counts its own. So the semaphores can be completed only
	// now.
	for _, rec := range in.state.records.Values() {
		if err := in.completeSemaphore(in.state.byName.get(rec.name)); err != nil {
			return nil, fmt.Errorf("semaphore %q: %w", rec.name, err)
		}
	}
	return header, nil
}

// readEnd verifies the checksum, and that nothing follows it.
func (in *snapshotReader) readEnd() error {
	computed := in.sum
	stored, err := in.readU32()
	if err != nil {
		return err
	}
	if stored != computed {
		return errChecksum
	}

	_, err = in.src.ReadByte()
	if err == nil {
		return errors.New("trailing bytes")
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func (in *snapshotReader) readVersion() (int, error) {
	prefix, err := in.readBytes(int64(len(snapshotMagic) + 1))
	if err != nil {
		return 0, err
	}
	if !bytes.HasPrefix(prefix, []byte(snapshotMagic)) {
		return 0, errors.New("not a semserver snapshot")
	}
	version := int(prefix[len(snapshotMagic)])
	return version, checkVersion(version)
}

func (in *snapshotReader) readHeader() (*snapshotHeader, error) {
	h := new(snapshotHeader)
	if err := in.readMessage(h); err != nil {
		return nil, err
	}
	if h.now < 0 || h.now == never || h.clockOffset < -int64(h.now) || h.lastToken < 0 {
		return nil, errors.New("clock or token out of range")
	}
	if err := h.nodes.check(); err != nil {
		return nil, err
	}
	for i := 1; i < len(h.sessions); i++ {
		if h.sessions[i-1].Node >= h.sessions[i].Node {
			return nil, errors.New("sessions out of order")
		}
	}
	for _, l := range h.losses {
		if l.serial > h.lastLoss || l.at < 0 || l.at > h.now || l.graceEnd < l.at {
			return nil, errors.New("invalid loss")
		}
	}

	in.state.storedState = h.storedState
	return h, nil
}

func (in *snapshotReader) readSemaphore() error {
	h := new(semaphoreHeader)
	if err := in.readMessage(h); err != nil {
		return err
	}
	if err := in.state.checkHeader(h); err != nil {
		return fmt.Errorf("semaphore %q: %w", h.name, err)
	}
	sem := in.state.insert(h.storedSemaphore)
	sem.rec.settings = unique.Make(h.settings)
	if h.scheduler != nil {
		sc := newScheduler()
		sc.storedScheduler = h.scheduler.storedScheduler
		sc.defaults = policyOf(h.settings).defaults
		sc.ranking.storedRanking = h.scheduler.ranking
		sem.rec.scheduler = sc
		in.state.countOwnMemory(sem, schedulerBytes)
	}
	if err := in.readItems(sem, h); err != nil {
		return fmt.Errorf("semaphore %q: %w", h.name, err)
	}
	return nil
}

// checkHeader returns an error unless h can be the next semaphore of s.
func (s *State) checkHeader(h *semaphoreHeader) error {
	if err := checkCapacity(h.capacity); err != nil {
		return err
	}
	if err := checkSettings(h.settings); err != nil {
		return err
	}

	previousID, _, _ := s.records.Max()
	needsScheduler := policyOf(h.settings) != policy{} || h.groups != 0
	switch {
	case h.id <= previousID || h.id > s.lastID:
		return errors.New("ID out of order")
	case s.byName.get(h.name) != nil:
		return errors.New("duplicate name")
	case h.lastToken > s.lastToken:
		return errors.New("token out of range")
	case h.unusedSince < 0:
		return errors.New("negative time")
	case h.postponed < 0 || h.postponed > s.now:
		return errors.New("time of postponement out of range")
	case h.reviewing && h.waiters == 0:
		return errors.New("review without waiters")
	case !h.reviewing && (h.reviewAgain || h.reviewed != 0):
		return errors.New("progress without a review")
	case !isStored(h.settings.GroupRate) || !isStored(h.settings.GroupBudget):
		return errors.New("invalid default for groups")
	case needsScheduler && h.scheduler == nil:
		return errors.New("missing scheduler")
	case h.scheduler == nil:
		return nil
	}

	t := &h.scheduler.throttle
	if !t.valid(s.now) || t.rate.limit != h.settings.Rate || t.budget.limit != h.settings.Budget {
		return errors.New("invalid throttle")
	}
	if !h.scheduler.ranking.valid(t, s.now) {
		return errors.New("invalid ranking")
	}
	return nil
}

// isStored reports whether a rate has a form that the state keeps: it is on, or it is the zero value.
func isStored(rate semaphore.OptionalRate) bool { return semaphore.OptionalRate{}.With(rate) == rate }

func (in *snapshotReader) readItems(sem *semState, h *semaphoreHeader) error {
	if err := repeat(h.quarantined, func() error { return in.readQuarantined(sem) }); err != nil {
		return err
	}
	if err := repeat(h.grants, func() error { return in.readGrant(sem) }); err != nil {
		return err
	}
	if err := repeat(h.waiters, func() error { return in.readWaiter(sem) }); err != nil {
		return err
	}
	return repeat(h.groups, func() error { return in.readGroup(sem) })
}

func (in *snapshotReader) readQuarantined(sem *semState) error {
	var q quarantined
	if err := in.readMessage(&q); err != nil {
		return err
	}
	return in.state.addStoredQuarantined(sem, q)
}

// addStoredQuarantined checks and adds an item of a snapshot or a backup. It does not take its slots.
func (s *State) addStoredQuarantined(sem *semState, q quarantined) error {
	if q.until < 0 || q.token < 0 || !validSlots(q.slots) {
		return errors.New("invalid quarantine")
	}
	if sem.rec.quarantine != nil {
		previous, _ := sem.rec.quarantine.Max()
		if !previous.before(q) {
			return errors.New("quarantine out of order")
		}
	}
	s.addQuarantined(sem, q)
	return nil
}

func (in *snapshotReader) readGrant(sem *semState) error {
	var item grantMessage
	if err := in.readMessage(&item); err != nil {
		return err
	}
	_, err := in.state.addStoredGrant(sem, &item)
	return err
}

// addStoredGrant checks and adds a grant of a snapshot or a backup. It does not take its slots.
func (s *State) addStoredGrant(sem *semState, item *grantMessage) (*grant, error) {
	g := &grant{storedGrant: item.storedGrant}
	var previousToken int64
	if previous := sem.rec.grants.last(); previous != nil {
		previousToken = previous.token
	}
	switch {
	case int(g.holderSize)+int(g.groupSize)+int(g.ownerSize) > len(g.text):
		return nil, errors.New("grant with a truncated text")
	case g.token <= previousToken || g.token > sem.rec.lastToken:
		return nil, errors.New("grants out of order")
	case min(g.granted, g.end, g.revokeAt) < 0 || g.length < 0:
		return nil, errors.New("grant with a negative time")
	case g.granted > s.now:
		return nil, errors.New("grant from the future")
	case g.origin > originReissue:
		return nil, errors.New("grant of unknown origin")
	case item.extraCost < 0 || item.extraCost == math.MaxInt64:
		return nil, errors.New("cost out of range")
	case checkCapacity(g.capacity) != nil:
		return nil, errors.New("capacity out of range")
	case !validSlots(item.slots):
		return nil, errors.New("grant with invalid slots")
	case sem.grants.find(g.holder()) != nil:
		return nil, errors.New("duplicate holder")
	}
	g.setCost(item.extraCost + 1)
	g.setSlots(item.slots)
	s.addGrant(sem, g)
	return g, nil
}

// validSlots reports whether there are 1 to semaphore.MaxRanges ranges, in ascending order and with gaps between them.
func validSlots(ranges []semaphore.Range) bool {
	lowest := int64(0)
	for _, r := range ranges {
		if r.First < lowest || r.Last < r.First || r.Last > semaphore.MaxCapacity {
			return false
		}
		lowest = r.Last + 2
	}
	return 0 < len(ranges) && len(ranges) <= semaphore.MaxRanges
}

func (in *snapshotReader) readWaiter(sem *semState) error {
	w := new(waiter)
	if err := in.readMessage(&w.storedWaiter); err != nil {
		return err
	}
	var previousKey uint64
	if sem.rec.queue != nil {
		previousKey, _, _ = sem.rec.queue.Max()
	}
	switch {
	case int(w.holderSize)+int(w.groupSize)+int(w.ownerSize) > len(w.text):
		return errors.New("waiter with a truncated text")
	case w.sortKey <= previousKey || !sem.rec.assignedArrival(w.arrival):
		return errors.New("queue out of order")
	case min(w.enqueued, w.end, w.graceEnd) < 0 || w.lease < 0:
		return errors.New("waiter with a negative time")
	case w.enqueued > in.state.now:
		return errors.New("waiter from the future")
	case w.permits < 1 || w.permits > semaphore.MaxCapacity:
		return errors.New("permits out of range")
	case checkCapacity(w.capacity) != nil || (sem.counts(w.capacity) && w.capacity < w.permits && !sem.rec.reviewing):
		return errors.New("capacity out of range")
	case w.cost < 1:
		return errors.New("cost out of range")
	case w.priority < 0 || w.priority > semaphore.MaxPriority:
		return errors.New("priority out of range")
	case sem.holdsOrWaits(w.holder()):
		return errors.New("duplicate holder")
	}
	in.state.addWaiter(sem, w)
	return nil
}

func (in *snapshotReader) readGroup(sem *semState) error {
	var g storedGroup
	if err := in.readMessage(&g); err != nil {
		return err
	}
	if err := g.checkLimits(in.state.now); err != nil {
		return err
	}
	sc := sem.rec.scheduler
	previousID, _, _ := sc.groups.Max()
	switch {
	case g.id <= previousID || g.id > sc.serial:
		return errors.New("groups out of order")
	case g.turn > sc.serial || g.taken < 0:
		return errors.New("turn out of range")
	case g.virtual.era > sc.ranking.now.era:
		return errors.New("virtual time out of range")
	case sc.byName.get(g.name) != nil:
		return errors.New("duplicate group")
	}
	sc.addGroup(g)
	in.state.countMemory(sem, sizeOfGroup(g.name))
	return nil
}

func (in *snapshotReader) readAbsentee() error {
	s := in.state
	a := new(absentee)
	if err := in.readMessage(&a.storedAbsentee); err != nil {
		return err
	}

	var earliest Time
	if _, previous, found := s.absent.all.Max(); found {
		earliest = previous.until
	}
	latest := s.now.add(micros(semaphore.HangUpGrace))
	sem := s.semaphoreOf(a)
	switch {
	case a.until < earliest || a.until > latest:
		return errors.New("absentees out of order")
	case a.semaphoreID > s.lastID:
		return errors.New("absentee of an unknown semaphore")
	case sem == nil: // an orphan
	case !sem.rec.assignedArrival(a.arrival):
		return errors.New("arrival of an absentee out of range")
	case sem.holdsOrWaits(a.holderID) || s.absent.find(a.key, a.holderID) != nil:
		return errors.New("absentee with a duplicate holder")
	}
	s.addAbsentee(a)
	return nil
}

// completeSemaphore derives the slots, the groups and the deadline of sem from its items.
func (in *snapshotReader) completeSemaphore(sem *semState) error {
	taken := make([]semaphore.Range, 0, sem.grants.len())
	for _, g := range sem.grants.heap {
		taken = append(taken, g.slots()...)
	}
	for _, q := range sem.rec.quarantinedItems() {
		taken = append(taken, q.slots...)
	}
	if !sem.slots.occupy(taken) {
		return errors.New("slot taken twice")
	}
	in.state.countMemory(sem, sem.slots.sizeOfGaps())

	if err := in.completeGroups(sem); err != nil {
		return err
	}
	in.state.schedule(sem)
	return nil
}

// completeGroups assigns the permits, waiters and absentees of sem to their groups. It bypasses State.updateGroup,
// which would change their turns.
func (in *snapshotReader) completeGroups(sem *semState) error {
	sc := sem.rec.scheduler
	// update is the stand-in for updateGroup. If the snapshot lacks the group, it sets err.
	var err error
	update := func(name string, change func(g *group)) {
		switch {
		case sc == nil && name == "": // the only group of a plain semaphore is not stored
		case sc == nil || sc.byName.get(name) == nil:
			err = fmt.Errorf("unknown group %q", name)
		default:
			change(sc.byName.get(name))
		}
	}

	for _, granted := range sem.grants.heap {
		update(granted.group(), func(g *group) { g.held += granted.permits() })
	}
	for _, q := range sem.rec.quarantinedItems() {
		update(q.group, func(g *group) { g.held += width(q.slots) })
	}
	for _, w := range sem.queued() {
		update(w.group(), func(g *group) { g.queue.Load(w.sortKey, w) })
	}
	if set := in.state.absent.byKey.get(sem.rec.name); set != nil {
		for _, a := range set.heap {
			update(a.group, func(g *group) { g.absent++ })
		}
	}
	if err != nil || sc == nil {
		return err
	}

	turns := make(map[uint64]bool)
	for _, stored := range sc.groups.Values() {
		g := sc.byName.get(stored.name)
		// Turns break the ties in the ranking. Equal ones would leave the order to the history of a heap, which differs
		// between nodes.
		if turns[g.turn] {
			return errors.New("two groups have the same turn")
		}
		turns[g.turn] = true
		sc.track(g)
	}
	return nil
}
