package session

import (
	"slices"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// ErrClientGone answers a SEM.ACQUIRE that is dropped or revoked because its client has disconnected. A client that has closed
// only its sending side still reads it. Null would tell that client that no permit was free.
var ErrClientGone = semaphore.Errorf(semaphore.CodeInvalid,
	"no permit was granted, because the client has closed the connection; keep it open in both directions until the reply")

// Grant is a grant on its way to the client. It can be revoked until its first byte is sent.
//
// A replay or a reissue (FRESH) is never revoked. The holder had those permits before the request, so another connection
// may be using them. See [semaphore.Grant.Revocable].
type Grant struct {
	key          string
	grant        *semaphore.Grant
	keepPosition bool // the client chose the holder ID, so it can retry and get its queue position back
}

// NewGrant pairs a SEM.ACQUIRE with its reply.
func NewGrant(call *command.Call, grant *semaphore.Grant) Grant {
	request := call.Request.(semaphore.Acquire)
	return Grant{key: request.Key, grant: grant, keepPosition: !request.GeneratedHolder}
}

// Revoke frees the permits of a grant that has not reached the client. If the client has gone, call HangUp first.
// Otherwise the backend could grant the permits to another of its waits.
func (s *Session) Revoke(g Grant) {
	if !g.grant.Revocable() {
		return
	}

	s.service.metrics.revoked.Inc()
	if o := s.service.cfg.Observer; o != nil {
		o.Revoked(s.Identity(), g.key, g.grant)
	}
	s.service.backend.Revoke(g.key, g.grant, g.keepPosition)
}

// TakeBack revokes grants whose client is about to be told that it got none. For each grant, it returns the error for
// the client: reason if the grant has ended, and UNCERTAIN otherwise.
//
// Revoke alone is not enough. It only queues the request, which is lost if this server cannot reach the leader or Redis,
// and then stops.
func (s *Session) TakeBack(reason error, grants ...Grant) []error {
	checks := make([]semaphore.Request, len(grants))
	errs := make([]error, len(grants))
	for i, g := range grants {
		s.Revoke(g)
		checks[i] = semaphore.Check{Key: g.key, Holder: g.grant.Holder, Token: g.grant.Token}
		errs[i] = semaphore.Uncertain(g.grant.Holder)
	}

	i := 0
	for batch := range slices.Chunk(checks, semaphore.MaxBatch) {
		for _, reply := range s.service.backend.Do(batch) {
			if reply.Err != nil {
				return errs // each further batch would wait for the same timeout
			}
			if reply.Value == semaphore.Number(0) {
				errs[i] = reason
			}
			i++
		}
	}
	return errs
}
