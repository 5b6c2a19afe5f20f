package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

// A backup enters the cluster through the log, one chunk per LoadChunk request. The chunks build a second State beside
// the one in use, and the last chunk swaps the two in constant time. So no entry takes long, and every node has either
// the old semaphores or the new ones, whatever fails in between.
//
// The second State keeps the time of the backup, and no entry advances it. The swap continues from that time by
// setting storedState.clockOffset, so no lease or bucket has to be rewritten, however long the load has taken.

const (
	// loadTimeout is how long an unfinished load waits for its next chunk.
	loadTimeout = time.Minute
	// maxLoadedToken is far above any token that a cluster reaches. A restore never lowers the token counter, so a higher
	// one would soon and for good take the tokens beyond 2^53, where clients that read doubles cannot tell them apart.
	maxLoadedToken = semaphore.MaxMinToken + 1<<51
	// maxLoadedClock leaves the buckets, which count nanoseconds, room to run on.
	maxLoadedClock = int64(semaphore.MaxDuration / time.Microsecond)
)

var (
	errRestored    = semaphore.Errorf(semaphore.CodeDown, "a backup was restored, which has emptied the queue; retry")
	errPermitsHeld = semaphore.Errorf(semaphore.CodeInUse, "permits are held; add FORCE to restore anyway")
	errNoLoad      = semaphore.Errorf(semaphore.CodeConflict,
		"this restore is not in progress: another one has replaced it, or it has failed or timed out")

	// No request could name such an item, and it could outgrow a chunk, which would make every later backup fail.
	errLongName = errors.New("name or label too long")
)

// load is a restore in progress.
type load struct {
	storedLoad
	// state has the items of the chunks so far.
	// Invariant: between requests it is a valid State, and has no waiters, absentees, sessions or load.
	state *State
}

// Semaphore returns "".
func (LoadChunk) Semaphore() string { return "" }

// loadChunk executes one step of a restore. A chunk that is rejected ends its load, so a delayed copy of that chunk
// cannot complete the load after its client has been told otherwise.
func (s *State) loadChunk(req *LoadChunk) semaphore.Reply {
	done, err := s.applyChunk(req)
	if err != nil {
		if s.load != nil && s.load.id == req.ID {
			s.load = nil
		}
		return reject(err)
	}
	if done {
		return yes()
	}
	return no()
}

// applyChunk reports whether the load is complete.
func (s *State) applyChunk(req *LoadChunk) (done bool, _ *semaphore.Error) {
	if req.ID == "" || len(req.ID) > semaphore.MaxName {
		return false, semaphore.Errorf(semaphore.CodeInvalid, "the ID must have 1 to %d bytes", semaphore.MaxName)
	}
	chunk, err := backupfile.ParseChunk([]byte(req.Chunk))
	if err != nil {
		return false, semaphore.Errorf(semaphore.CodeInvalid, "%v", err)
	}

	inProgress := s.load != nil && s.load.id == req.ID
	switch {
	case req.ID == s.lastLoad && chunk.Kind == backupfile.Last:
		return true, nil // a retry
	case req.ID == s.lastLoad:
		return false, errNoLoad
	case !inProgress && chunk.Kind == backupfile.First:
		return false, s.startLoad(req, &chunk)
	case !inProgress:
		return false, errNoLoad
	case chunk.Start.Index < s.load.index:
		return false, nil // a retry
	case chunk.Start != backupfile.Position{Index: s.load.index, Checksum: s.load.checksum}:
		return false, invalidBackup(fmt.Errorf("chunk %d is missing", s.load.index))
	case chunk.Kind == backupfile.Last:
		return true, s.finishLoad(req, chunk.Summary)
	default:
		return false, s.continueLoad(&chunk)
	}
}

func invalidBackup(reason error) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeInvalid, "%v: %v", backupfile.ErrInvalid, reason)
}

// startLoad replaces any load in progress. Its client may have vanished, and an operator should not have to wait.
func (s *State) startLoad(req *LoadChunk, chunk *backupfile.Chunk) *semaphore.Error {
	summary := chunk.Summary
	switch {
	case summary.Version < OldestVersion || summary.Version > int64(s.version):
		return semaphore.Errorf(semaphore.CodeInvalid,
			"the backup has version %d, but the cluster reads only %d to %d; use the release that wrote it, on all nodes",
			summary.Version, OldestVersion, s.version)
	case summary.Clock < 0 || summary.Clock > maxLoadedClock:
		return invalidBackup(errors.New("clock out of range"))
	case summary.LastToken < 0 || summary.LastToken > maxLoadedToken:
		return invalidBackup(errors.New("token out of range"))
	case s.stats.Holders > 0 && !req.Force:
		return errPermitsHeld // only saves the upload; finishLoad decides
	}

	state := New()
	state.epoch = s.epoch
	state.now = Time(summary.Clock)
	state.lastToken = summary.LastToken
	s.load = &load{storedLoad: storedLoad{id: strings.Clone(req.ID)}, state: state}
	s.load.advance(chunk, s.now)
	return nil
}

// advance records that a chunk was loaded.
func (l *load) advance(chunk *backupfile.Chunk, now Time) {
	l.index = chunk.End.Index
	l.checksum = chunk.End.Checksum
	l.deadline = now.add(micros(loadTimeout))
}

// expireLoad drops a load whose client has vanished.
func (s *State) expireLoad() {
	if s.load != nil && s.load.deadline <= s.now {
		s.load = nil
	}
}

// continueLoad adds the items of a chunk.
func (s *State) continueLoad(chunk *backupfile.Chunk) *semaphore.Error {
	loaded := s.load.state
	loaded.version = s.version // it can rise during a load, and a snapshot stores only one
	for items := borrow(chunk.Items); len(items.rest) > 0; {
		var item backupItem
		items.message(&item)
		if items.err != nil {
			return invalidBackup(items.err)
		}
		if err := loaded.loadItem(&item); err != nil {
			return invalidBackup(err)
		}
	}

	// Count what was loaded, because the summary may be false.
	if limit := s.limits.MaxSemaphores; loaded.byName.len() > limit {
		return semaphore.Errorf(semaphore.CodeInvalid, "the backup has more than the %d semaphores of --max-semaphores", limit)
	}
	if quota := s.limits.MaxMemory; quota > 0 && loaded.stats.Memory > quota {
		return semaphore.Errorf(semaphore.CodeOOM, "the backup needs more than the %d bytes of --max-memory", quota)
	}
	s.load.advance(chunk, s.now)
	return nil
}

// finishLoad replaces the semaphores by those of the backup, in constant time.
func (s *State) finishLoad(req *LoadChunk, summary backupfile.Summary) *semaphore.Error {
	loaded := s.load.state
	if loaded.stats.Semaphores != summary.Semaphores || loaded.stats.Holders != summary.Holders {
		return invalidBackup(errors.New("its items do not match its summary"))
	}
	if s.stats.Holders > 0 && !req.Force {
		return errPermitsHeld
	}

	if s.stats.Waiters > 0 {
		s.dropped = append(s.dropped, &DroppedQueue{semaphores: s.queues, losses: slices.Clone(s.losses), reason: errRestored})
	}
	s.losses = nil // they concern only those waiters

	s.records = loaded.records
	s.absent = loaded.absent
	s.byName = loaded.byName
	s.due = loaded.due
	s.queues = loaded.queues
	s.stats.takeGauges(loaded.stats)
	s.lastID = loaded.lastID

	// All semaphores share one counter, so this also covers those that only one of the states has.
	s.lastToken = max(s.lastToken, loaded.lastToken)
	s.clockOffset = s.Now().sub(loaded.now)
	s.now = loaded.now

	s.lastLoad = s.load.id
	s.load = nil
	s.report(semaphore.Change{Kind: semaphore.ChangeRestored})
	return nil
}

// takeGauges replaces the gauges. The counters go on, because they count what this cluster has done.
func (t *Stats) takeGauges(from Stats) {
	t.Semaphores = from.Semaphores
	t.Holders = from.Holders
	t.InUse = from.InUse
	t.Quarantined = from.Quarantined
	t.Waiters = from.Waiters
	t.Disconnected = from.Disconnected
	t.Memory = from.Memory
}

// loadItem adds an item of a backup. A checksum does not prove that a server wrote the item, so loadItem checks every
// invariant. After an error, s must be discarded.
func (s *State) loadItem(item *backupItem) error {
	if item.hasLongName() {
		return errLongName
	}
	if item.semaphore != nil {
		if err := s.loadSemaphore(item.semaphore); err != nil {
			return fmt.Errorf("semaphore %q: %w", item.semaphore.name, err)
		}
		return nil
	}

	_, latest, found := s.records.Max()
	if !found {
		return errors.New("item without a semaphore")
	}
	sem := s.byName.get(latest.name)
	if err := s.loadPart(sem, item); err != nil {
		return fmt.Errorf("semaphore %q: %w", latest.name, err)
	}
	s.schedule(sem)
	return nil
}

// hasLongName reports whether a text of the item is longer than any that a server accepts.
func (item *backupItem) hasLongName() bool {
	switch {
	case item.semaphore != nil:
		return len(item.semaphore.name) > semaphore.MaxName
	case item.group != nil:
		return len(item.group.name) > semaphore.MaxName
	case item.quarantined != nil:
		return len(item.quarantined.group) > semaphore.MaxName
	case item.grant != nil:
		g := item.grant
		labelSize := len(g.text) - int(g.holderSize) - int(g.groupSize) - int(g.ownerSize)
		return max(g.holderSize, g.groupSize, g.ownerSize) > semaphore.MaxName || labelSize > semaphore.MaxName
	default:
		return false
	}
}

// loadSemaphore adds a semaphore without its items.
func (s *State) loadSemaphore(h *semaphoreHeader) error {
	s.lastID++
	h.id = s.lastID

	// Forget all that concerns the waiters. They may have been the only users, so IDLE has to start again.
	h.lastArrival = 0
	h.unserved = false
	h.reviewing = false
	h.reviewed = 0
	h.reviewAgain = false
	h.postponed = 0
	h.unusedSince = s.now
	if err := s.checkHeader(h); err != nil {
		return err
	}

	sem := s.insert(newRecord(h.storedSemaphore, s.epoch))
	s.setSettings(sem, h.settings)
	if h.scheduler != nil {
		sc := s.mutableScheduler(sem)
		sc.multiTenant = h.scheduler.multiTenant
		sc.throttle = h.scheduler.throttle
		sc.throttle.drain(s.now)
	}
	s.schedule(sem)
	return nil
}

// loadPart adds a group, a quarantine or a grant to sem.
func (s *State) loadPart(sem *semState, item *backupItem) error {
	switch {
	case item.group != nil:
		return s.loadGroup(sem, item.group)
	case item.quarantined != nil:
		if err := s.addStoredQuarantined(sem, *item.quarantined); err != nil {
			return err
		}
		return s.claim(sem, item.quarantined.group, item.quarantined.slots)
	case item.grant != nil:
		g, err := s.addStoredGrant(sem, item.grant)
		if err != nil {
			return err
		}
		return s.claim(sem, g.group(), g.slots())
	default:
		return errors.New("empty item")
	}
}

// loadGroup gives a group its override and its throttle. Its turn and its virtual time start afresh, like the queue.
func (s *State) loadGroup(sem *semState, stored *storedGroup) error {
	if err := stored.override.check(); err != nil {
		return err
	}
	if sem.rec.scheduler == nil || !stored.throttle.valid(s.now) {
		return errors.New("invalid group")
	}
	s.updateGroup(sem, stored.name, func(g *group) {
		g.override = stored.override
		g.throttle = stored.throttle
		g.throttle.drain(s.now)
	})
	return nil
}

// claim assigns the given slots to a group. It is the reverse of free.
func (s *State) claim(sem *semState, groupName string, ranges []semaphore.Range) error {
	if sem.rec.scheduler == nil && groupName != "" {
		return fmt.Errorf("unknown group %q", groupName)
	}

	gapsBefore := sem.slots.sizeOfGaps()
	for _, r := range ranges {
		if !sem.slots.claim(r) {
			return errors.New("slot taken twice")
		}
	}
	s.countMemory(sem, sem.slots.sizeOfGaps()-gapsBefore)

	s.updateGroup(sem, groupName, func(g *group) { g.held += width(ranges) })
	return nil
}
