package fsm

import (
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// This file serves a node's history of recent events (package history), and its metrics. Nothing in it affects the state.

// report adds a change to the result of the entry. Unlike a reply, it is computed on every node.
func (s *State) report(change semaphore.Change) {
	// The texts of a request point into the entry.
	change.Key = strings.Clone(change.Key)
	change.User = strings.Clone(change.User)
	change.Group = strings.Clone(change.Group)
	s.result.Changes = append(s.result.Changes, change)
}

// tally reports what a group has used, unless the semaphore has no groups to tell apart.
func (s *State) tally(sem *semState, group string, used semaphore.Tally) {
	if group != "" || sem.usesGroups() {
		s.result.Tallies = append(s.result.Tallies, semaphore.GroupTally{Key: sem.rec.name, Group: group, Tally: used})
	}
}

// reportSetup reports a change of settings, unless they have stayed the same.
func (s *State) reportSetup(change semaphore.Change) {
	if change.Before != change.After {
		s.report(change)
	}
}

// reportCapacity reports the effect of a client's CAPACITY, if there is one. holder and label are empty if the cause is
// the end of a grant.
func (s *State) reportCapacity(kind semaphore.ChangeKind, sem *semState, before, after int64, holder, label string) {
	if before == after {
		return
	}
	s.report(semaphore.Change{
		Kind:   kind,
		Key:    sem.rec.name,
		Before: semaphore.Setup{Capacity: semaphore.SomeInt(before)},
		After:  semaphore.Setup{Capacity: semaphore.SomeInt(after)},
		Grant:  semaphore.Expiry{Holder: strings.Clone(holder), Label: strings.Clone(label)},
	})
}

func (sem *semState) setup() semaphore.Setup {
	return semaphore.Setup{Capacity: semaphore.SomeInt(sem.capacity()), Settings: sem.rec.settings.Value()}
}

// groupSetup returns the override of a group, which is zero if the group does not exist.
func (sem *semState) groupSetup(name string) semaphore.Setup {
	g := sem.findGroup(name)
	if g == nil {
		return semaphore.Setup{}
	}
	rate, budget := g.ownBuckets()
	return semaphore.Setup{Limit: g.limit, Weight: g.weight, Settings: semaphore.Settings{Rate: rate, Budget: budget}}
}

// pauseEnd returns when the pause that req concerns ends, or 0 if there is none.
func (sem *semState) pauseEnd(req *semaphore.Pause) Time {
	if sem.rec.scheduler == nil {
		return 0
	}
	if !req.HasGroup {
		return sem.rec.scheduler.throttle.pausedUntil
	}
	if g := sem.findGroup(req.Group); g != nil {
		return g.throttle.pausedUntil
	}
	return 0
}

// findGroup returns a stored group, or nil.
func (sem *semState) findGroup(name string) *group {
	if sem.rec.scheduler == nil {
		return nil
	}
	return sem.rec.scheduler.byName.get(name)
}
