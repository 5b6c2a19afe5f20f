package fsm

import (
	"iter"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// A template can have a thousand groups, and only the rare Acquire that creates a semaphore needs it. But a node cannot
// know which Acquire that will be. So it sends each template once, in a StoreTemplates request, and an Acquire carries
// only the template's ID. The idea is that of the dynamic table in HTTP/2's header compression.
//
// The templates are stored in the node's session. A session executes its requests in order and exactly once, whatever
// happens to the leader, so a template is always there before the first Acquire that names it. The templates go away
// with the session, and the templates of other nodes play no part.
//
// Like the rest of a session, they do not count toward Limits.MaxMemory. No client can add to them.

// maxSentItems is the number of templates and groups at which a node clears its session, to drop the templates of its
// earlier configurations. It has room for two whole configurations, so it is reached only after several reloads.
const maxSentItems = 2 * (semaphore.MaxTemplates + semaphore.MaxTemplateGroupsAll)

// smallTemplate is the number of groups up to which a template needs no budget. See budgets.templateGroups.
const smallTemplate = 8

var (
	errUnknownTemplate = semaphore.Errorf(semaphore.CodeInvalid, "the cluster does not have this node's template; restart the node")
	errTooManyGroups   = semaphore.Errorf(semaphore.CodeBusy, "too many semaphores with many groups are being created at once; retry")
)

// SentTemplates is a node's record of the templates in its session. The zero value is that of a new session. It is not
// safe for concurrent use.
type SentTemplates struct {
	ids   map[uint64]bool
	items int // the templates in ids, plus their groups
}

// Prepare returns the request that must precede the given ones in the session, if they need one. The caller must then
// send it.
func (sent *SentTemplates) Prepare(requests iter.Seq[semaphore.Request]) (store StoreTemplates, needed bool) {
	if sent.items > maxSentItems {
		*sent = SentTemplates{}
		store.Clear = true
	}

	for request := range requests {
		acquire, ok := request.(semaphore.Acquire)
		if !ok || acquire.Template == nil || sent.ids[acquire.Template.ID] {
			continue
		}
		sent.add(acquire.Template)
		store.Templates = append(store.Templates, *acquire.Template)
	}
	return store, store.Clear || len(store.Templates) > 0
}

func (sent *SentTemplates) add(t *semaphore.Template) {
	if sent.ids == nil {
		sent.ids = make(map[uint64]bool)
	}
	sent.ids[t.ID] = true
	sent.items += 1 + len(t.Groups)
}

// storeTemplates adds templates to the session of the current request.
func (s *State) storeTemplates(req *StoreTemplates) semaphore.Reply {
	if err := checkTemplates(req.Templates); err != nil {
		return reject(err)
	}
	sender := s.findSession(s.ticket.Process)
	if req.Clear {
		sender.templates = nil
	}
	sender.templates = slices.Concat(sender.templates, req.Templates) // a new slice, because snapshots share the old one
	return semaphore.Reply{}
}

func checkTemplates(templates []semaphore.Template) *semaphore.Error {
	for i := range templates {
		if err := templates[i].Check(); err != nil {
			return err
		}
	}
	return nil
}

// findTemplate returns a template from the session of the current request, or nil. The ID 0 stands for an empty one.
func (s *State) findTemplate(id uint64) *semaphore.Template {
	if id == 0 {
		return new(semaphore.Template)
	}
	templates := s.findSession(s.ticket.Process).templates
	for i := range templates {
		if templates[i].ID == id {
			return &templates[i]
		}
	}
	return nil
}

// spendOnGroups takes the groups of a new semaphore from the entry's budget. It rejects the request if they exceed it.
//
// This work cannot be left to the backlog, because the semaphore must not grant anything before it has all its groups.
func (s *State) spendOnGroups(groups int) *semaphore.Error {
	if groups <= smallTemplate {
		return nil
	}
	if groups > s.groupsLeft {
		return errTooManyGroups
	}
	s.groupsLeft -= groups
	return nil
}
