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

// A backup enters the cluster through the log, one chunk per RestoreChunk request. The chunks build a second State beside
// the one in use, and the last chunk swaps the two in constant time. So no entry takes long, and every node has either
// the old semaphores or the new ones, whatever fails in between.
//
// The second State keeps the time of the backup, and no entry advances it. The swap continues from that time by
// setting storedState.clockOffset, so no lease or bucket has to be rewritten, however long the restore has taken.

const (
	// restoreTimeout is how long an unfinished restore waits for its next chunk.
	restoreTimeout = time.Minute
	// maxRestoredToken is far above any token that a cluster reaches. A restore never lowers the token counter, so a higher
	// one would soon and for good take the tokens beyond 2^53, where clients that read doubles cannot tell them apart.
	maxRestoredToken = semaphore.MaxMinToken + 1<<51
	// maxRestoredClock leaves the buckets, which count nanoseconds, room to run on.
	maxRestoredClock = int64(semaphore.MaxDuration / time.Microsecond)
)

var (
	errRestored    = semaphore.Errorf(semaphore.CodeDown, "a backup was restored, which has emptied the queue; retry")
	errPermitsHeld = semaphore.Errorf(semaphore.CodeInUse, "permits are held; add FORCE to restore anyway")
	errNoRestore   = semaphore.Errorf(semaphore.CodeConflict,
		"this restore is not in progress: another one has replaced it, or it has failed or timed out")

	// No request could name such an item, and it could outgrow a chunk, which would make every later backup fail.
	errLongName = errors.New("name or label too long")
)

// pendingRestore is a restore in progress.
type pendingRestore struct {
	storedRestore
	// state has the items of the chunks so far.
	// Invariant: between requests it is a valid State, and has no waiters, absentees, sessions or restore.
	state *State
}

// Semaphore returns "".
func (RestoreChunk) Semaphore() string { return "" }

// restoreChunk executes one step of a restore. A chunk that is rejected ends its restore, so a delayed copy of that chunk
// cannot complete the restore after its client has been told otherwise.
func (s *State) restoreChunk(req *RestoreChunk) semaphore.Reply {
	done, err := s.applyChunk(req)
	if err != nil {
		if s.restore != nil && s.restore.id == req.ID {
			s.restore = nil
		}
		return reject(err)
	}
	if done {
		return yes()
	}
	return no()
}

// applyChunk reports whether the restore is complete.
func (s *State) applyChunk(req *RestoreChunk) (done bool, _ *semaphore.Error) {
	if req.ID == "" || len(req.ID) > semaphore.MaxName {
		return false, semaphore.Errorf(semaphore.CodeInvalid, "the ID must have 1 to %d bytes", semaphore.MaxName)
	}
	chunk, err := backupfile.ParseChunk([]byte(req.Chunk))
	if err != nil {
		return false, semaphore.Errorf(semaphore.CodeInvalid, "%v", err)
	}

	inProgress := s.restore != nil && s.restore.id == req.ID
	switch {
	case req.ID == s.lastRestore && chunk.Kind == backupfile.Last:
		return true, nil // a retry
	case req.ID == s.lastRestore:
		return false, errNoRestore
	case !inProgress && chunk.Kind == backupfile.First:
		return false, s.startRestore(req, &chunk)
	case !inProgress:
		return false, errNoRestore
	case chunk.Start.Index < s.restore.index:
		return false, nil // a retry
	case chunk.Start != backupfile.Position{Index: s.restore.index, Checksum: s.restore.checksum}:
		return false, invalidBackup(fmt.Errorf("chunk %d is missing", s.restore.index))
	case chunk.Kind == backupfile.Last:
		return true, s.finishRestore(req, chunk.Summary)
	default:
		return false, s.continueRestore(&chunk)
	}
}

func invalidBackup(reason error) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeInvalid, "%v: %v", backupfile.ErrInvalid, reason)
}

// startRestore replaces any restore in progress. Its client may have vanished, and an operator should not have to wait.
func (s *State) startRestore(req *RestoreChunk, chunk *backupfile.Chunk) *semaphore.Error {
	summary := chunk.Summary
	switch {
	case summary.Version < OldestVersion || summary.Version > int64(s.version):
		return semaphore.Errorf(semaphore.CodeInvalid,
			"the backup has version %d, but the cluster reads only %d to %d; use the release that wrote it, on all nodes",
			summary.Version, OldestVersion, s.version)
	case summary.Clock < 0 || summary.Clock > maxRestoredClock:
		return invalidBackup(errors.New("clock out of range"))
	case summary.LastToken < 0 || summary.LastToken > maxRestoredToken:
		return invalidBackup(errors.New("token out of range"))
	case s.stats.Holders > 0 && !req.Force:
		return errPermitsHeld // only saves the upload; finishRestore decides
	}

	state := New()
	state.epoch = s.epoch
	state.now = Time(summary.Clock)
	state.lastToken = summary.LastToken
	state.tokenLead = summary.TokenLead
	s.restore = &pendingRestore{storedRestore: storedRestore{id: strings.Clone(req.ID)}, state: state}
	s.restore.advance(chunk, s.now)
	return nil
}

// advance records that a chunk was added.
func (r *pendingRestore) advance(chunk *backupfile.Chunk, now Time) {
	r.index = chunk.End.Index
	r.checksum = chunk.End.Checksum
	r.deadline = now.add(micros(restoreTimeout))
}

// expireRestore drops a restore whose client has vanished.
func (s *State) expireRestore() {
	if s.restore != nil && s.restore.deadline <= s.now {
		s.restore = nil
	}
}

// continueRestore adds the items of a chunk.
func (s *State) continueRestore(chunk *backupfile.Chunk) *semaphore.Error {
	restored := s.restore.state
	restored.version = s.version // it can rise during a restore, and a snapshot stores only one
	for items := borrow(chunk.Items); len(items.rest) > 0; {
		var item backupItem
		items.message(&item)
		if items.err != nil {
			return invalidBackup(items.err)
		}
		if item.semaphore != nil {
			item.semaphore.revision = s.nextRevision() // a change that expects the one in the backup may still be on its way
		}
		if err := restored.restoreItem(&item); err != nil {
			return invalidBackup(err)
		}
	}

	// Count what was restored, because the summary may be false.
	if limit := s.limits.MaxSemaphores; restored.byName.len() > limit {
		return semaphore.Errorf(semaphore.CodeInvalid, "the backup has more than the %d semaphores of --max-semaphores", limit)
	}
	if quota := s.limits.MaxMemory; quota > 0 && restored.stats.Memory > quota {
		return semaphore.Errorf(semaphore.CodeOOM, "the backup needs more than the %d bytes of --max-memory", quota)
	}
	s.restore.advance(chunk, s.now)
	return nil
}

// finishRestore replaces the semaphores by those of the backup, in constant time.
func (s *State) finishRestore(req *RestoreChunk, summary backupfile.Summary) *semaphore.Error {
	restored := s.restore.state
	if restored.stats.Semaphores != summary.Semaphores || restored.stats.Holders != summary.Holders {
		return invalidBackup(errors.New("its items do not match its summary"))
	}
	if s.stats.Holders > 0 && !req.Force {
		return errPermitsHeld
	}

	if s.stats.Waiters > 0 {
		queue := &DroppedQueue{semaphores: s.queues, losses: slices.Clone(s.losses), reason: errRestored}
		s.result.Dropped = append(s.result.Dropped, queue)
	}
	s.losses = nil // they concern only those waiters

	s.records = restored.records
	s.absent = restored.absent
	s.byName = restored.byName
	s.due = restored.due
	s.queues = restored.queues
	s.stats.takeGauges(restored.stats)
	s.lastID = restored.lastID

	// All semaphores share one counter, so this also covers those that only one of the states has.
	s.lastToken = max(s.lastToken, restored.lastToken)
	s.skipTokens(s.wall, restored.tokenLead)

	s.clockOffset = s.Now().sub(restored.now)
	s.now = restored.now

	s.lastRestore = s.restore.id
	s.restore = nil
	s.report(semaphore.Change{Kind: semaphore.ChangeRestored})
	return nil
}

// takeGauges replaces the gauges. The counters go on, because they count what this cluster has done.
func (t *Stats) takeGauges(from Stats) {
	t.Semaphores = from.Semaphores
	t.Holders = from.Holders
	t.Expiring = from.Expiring
	t.InUse = from.InUse
	t.Quarantined = from.Quarantined
	t.Waiters = from.Waiters
	t.Disconnected = from.Disconnected
	t.Memory = from.Memory
	t.SemaphoreMemory = from.SemaphoreMemory
}

// restoreItem adds an item of a backup. A checksum does not prove that a server wrote the item, so restoreItem checks
// every invariant. After an error, s must be discarded.
func (s *State) restoreItem(item *backupItem) error {
	if item.hasLongName() {
		return errLongName
	}
	if item.semaphore != nil {
		if err := s.restoreSemaphore(item.semaphore); err != nil {
			return fmt.Errorf("semaphore %q: %w", item.semaphore.name, err)
		}
		return nil
	}

	_, latest, found := s.records.Max()
	if !found {
		return errors.New("item without a semaphore")
	}
	sem := s.byName.get(latest.name)
	if err := s.restorePart(sem, item); err != nil {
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

// restoreSemaphore adds a semaphore without its items.
func (s *State) restoreSemaphore(h *semaphoreHeader) error {
	s.lastID++
	h.id = s.lastID

	// Forget all that concerns the waiters. They may have been the only users, so IDLE has to start again.
	h.lastArrival = 0
	h.unserved = false
	h.endReview()
	h.postponed = 0
	h.unusedSince = s.now
	if err := s.checkHeader(h); err != nil {
		return err
	}

	sem := s.insert(h.storedSemaphore)
	s.setSettings(sem, h.settings)
	if h.scheduler != nil {
		sc := s.mutableScheduler(sem)
		sc.multiTenant = h.scheduler.multiTenant
		sc.throttle = h.scheduler.throttle // but not the ranking: without waiters, no bucket is scarce
		sc.switchOffs = h.scheduler.switchOffs
	}
	s.schedule(sem)
	return nil
}

// restorePart adds a group, a quarantine or a grant to sem.
func (s *State) restorePart(sem *semState, item *backupItem) error {
	switch {
	case item.group != nil:
		return s.restoreGroup(sem, item.group)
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

// restoreGroup gives a group its override and its throttle. Its turn and its virtual time start afresh, like the queue.
func (s *State) restoreGroup(sem *semState, stored *storedGroup) error {
	if err := stored.checkLimits(s.now); err != nil {
		return err
	}
	if sem.rec.scheduler == nil {
		return errors.New("invalid group")
	}
	s.updateGroup(sem, stored.name, func(g *group) {
		g.override = stored.override
		g.throttle = stored.throttle

		// The backup may have been taken during a review.
		g.switchOffs = stored.switchOffs
		sem.rec.scheduler.catchUp(g, s.now)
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
