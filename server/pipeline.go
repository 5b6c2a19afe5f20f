package server

import (
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// firstUseTimeout is how long doPipeline keeps resending. Meanwhile the connection is silent, and after two seconds
// the client libraries would suspect an outage.
const firstUseTimeout = time.Second

// doPipeline is Backend.Do for requests that need not be atomic.
//
// A backend creates a limited number of groups in one step, and rejects further first uses of large templates with
// BUSY. Their clients have done nothing wrong, so doPipeline sends those requests again. It needs no backoff, because
// each attempt waits for a step in which other semaphores are created.
func (c *conn) doPipeline(requests []semaphore.Request) []semaphore.Reply {
	replies := c.server.backend.Do(requests)
	pending := toResend(requests, replies)
	if len(pending) == 0 {
		return replies
	}

	// A client that has disconnected may have retried already; see dropStaleRequests.
	start := time.Now()
	for len(pending) > 0 && time.Since(start) < firstUseTimeout && !c.disconnected() {
		again := make([]semaphore.Request, len(pending))
		for i, index := range pending {
			again[i] = requests[index]
			if acquire, ok := again[i].(semaphore.Acquire); ok {
				acquire.Wait = max(0, acquire.Wait-time.Since(start))
				again[i] = acquire
			}
		}

		for i, reply := range c.server.backend.Do(again) {
			replies[pending[i]] = reply
		}
		pending = toResend(requests, replies)
	}
	return replies
}

// toResend returns the indexes of the first uses that got BUSY, and of the later requests for the same semaphores.
// Those have found no semaphore and changed nothing, so resending them too keeps the order within each semaphore. That
// is impossible if one of them has created the semaphore. BUSY is then final.
func toResend(requests []semaphore.Request, replies []semaphore.Reply) (indexes []int) {
	var missing map[string]bool // by key; nil in the usual case, to save the allocation
	for i, request := range requests {
		if isBusyFirstUse(request, replies[i].Err) {
			if missing == nil {
				missing = map[string]bool{}
			}
			missing[request.Semaphore()] = true
		}
		if missing != nil && missing[request.Semaphore()] {
			indexes = append(indexes, i)
		}
	}

	for _, i := range indexes {
		switch requests[i].(type) {
		case semaphore.Create, semaphore.Acquire:
			if replies[i].Err == nil {
				delete(missing, requests[i].Semaphore())
			}
		}
	}
	return slices.DeleteFunc(indexes, func(i int) bool { return !missing[requests[i].Semaphore()] })
}

// isBusyFirstUse reports whether a request was rejected because of the groups in its template. Redis mode answers BUSY
// for another reason, but its templates have no groups.
func isBusyFirstUse(request semaphore.Request, err error) bool {
	if err == nil {
		return false
	}
	acquire, ok := request.(semaphore.Acquire)
	hasGroups := ok && acquire.Template != nil && len(acquire.Template.Groups) > 0
	return hasGroups && errors.Is(err, &semaphore.Error{Code: semaphore.CodeBusy})
}

// SetTemplates replaces [Config.Templates] for the requests that arrive from now on. Existing semaphores keep their
// settings. The rules must be those of a Config that passes Validate.
func (s *Server) SetTemplates(rules []command.TemplateRule) {
	s.templates.Set(rules)
}
