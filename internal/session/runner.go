package session

import (
	"context"
	"slices"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// Runner runs SEM commands for one request of another protocol than Redis's. The commands are authorized, parsed, counted
// and logged like those of a Redis client. A Runner needs no cleanup, and is not safe for concurrent use.
type Runner struct {
	session         *Session
	waitingDisabled bool    // set by DisableWaiting
	unsent          []Grant // what Run has returned
}

// Login makes the checks of a new connection and of its AUTH in one step. Without credentials, the client is the default
// user. client.Wake may do nothing, because a runner sleeps on the session's own channel.
func (s *Service) Login(client Client, peer Peer, credentials *Credentials) (*Runner, error) {
	session := s.Open(client, peer)
	err := session.logIn(credentials)
	if err == nil {
		return &Runner{session: session}, nil
	}

	// Many clients first try without credentials, so do not count that failure in the metrics.
	if credentials == nil {
		return nil, err
	}
	return nil, s.CountError(err)
}

func (s *Session) logIn(credentials *Credentials) error {
	if err := s.CheckPeer(); err != nil {
		return err
	}
	if credentials == nil && !s.LoggedIn() {
		return ErrNoAuth
	}
	if credentials == nil {
		return nil
	}

	login, err := s.Authenticate(*credentials)
	if err != nil {
		s.DelayRetry() // even if the client looks gone, because net/http answers a whole pipeline after a half-close
		return err
	}
	s.Become(login)
	return nil
}

// User returns the client's user. The pointer changes when the users are reloaded.
func (r *Runner) User() *acl.User { return r.session.user }

// Permissions returns the SEM commands and privileged options that the user may use on key. If key is empty, it
// ignores the user's key patterns.
func (r *Runner) Permissions(key string) []string {
	return r.session.service.commands.Allowed(r.User(), key)
}

// Authorize returns nil if a command is valid and the user may run it. It neither runs nor counts the command.
func (r *Runner) Authorize(words ...string) error {
	if err := r.session.Prepare(new(command.Call), command.Words(words...), Mode{}); err != nil {
		return r.session.service.CountError(err)
	}
	return nil
}

// DisableWaiting makes Run treat every valid WAIT of SEM.ACQUIRE as 0.
func (r *Runner) DisableWaiting() { r.waitingDisabled = true }

// Run passes commands to the backend as one batch, and returns their replies. It waits for a queued SEM.ACQUIRE, which must
// be the last command. If a command is invalid or denied, none is executed, and every reply has its error.
//
// Cancel ctx when the client disconnects. That ends a wait, and revokes a grant that has not been returned.
func (r *Runner) Run(ctx context.Context, commands ...[]string) []semaphore.Reply {
	service := r.session.service
	failAll := func(err error) []semaphore.Reply {
		return slices.Repeat([]semaphore.Reply{{Err: service.CountError(err)}}, len(commands))
	}

	// The backend may be closed once Service.Wait has returned.
	if !service.beginRun() {
		return failAll(semaphore.ErrShutdown)
	}
	defer service.runs.Done()

	calls := make([]command.Call, len(commands))
	for i, words := range commands {
		if err := r.prepare(&calls[i], words); err != nil {
			return failAll(err)
		}
	}

	replies := r.session.Do(calls)
	for i := range replies {
		replies[i] = r.finish(ctx, &calls[i], replies[i])
		if err := replies[i].Err; err != nil {
			replies[i] = semaphore.Reply{Err: service.CountError(err)}
		}
	}
	return replies
}

// RevokeGrants revokes the grants that Run has returned. Call it if they could not be sent to the client.
func (r *Runner) RevokeGrants() {
	for _, grant := range r.unsent {
		r.session.Revoke(grant)
	}
	r.unsent = nil
}

// prepare prepares and counts a command, which must be one that the backend executes.
func (r *Runner) prepare(call *command.Call, words []string) error {
	s := r.session
	err := s.Prepare(call, command.Words(words...), Mode{})
	if call.Spec != nil {
		s.service.CountCommand(call.Spec)
	}

	switch {
	case err != nil:
		return err
	case call.Request == nil:
		return errorf("'%s' is only available on the Redis port", call.Spec.FullName())
	case call.Async():
		return errorf("ASYNC is only available on the Redis port")
	case !call.MayWait:
		return nil
	case s.client.Gone():
		// It may already have retried, and this request would push the retry out of the queue.
		return ErrClientGone
	case r.waitingDisabled:
		call.DisableWait(nil)
	default:
		s.LimitWait(call)
	}
	return nil
}

// finish waits for a queued request, and takes a grant back if the client has gone.
func (r *Runner) finish(ctx context.Context, call *command.Call, reply semaphore.Reply) semaphore.Reply {
	s := r.session
	if queued, ok := reply.Value.(*semaphore.Waiting); ok {
		reply = s.Await(s.StartWait(call, queued), func() bool { return r.sleep(ctx) })
	}

	granted, ok := reply.Value.(*semaphore.Grant)
	if !ok || !granted.Revocable() {
		return reply
	}

	grant := NewGrant(call, granted)
	if ctx.Err() != nil || s.client.Gone() {
		return semaphore.Reply{Err: s.TakeBack(ErrClientGone, grant)[0]}
	}
	r.unsent = append(r.unsent, grant)
	return reply
}

// sleep blocks until a wait ends, the users are reloaded, the service stops or ctx ends. It reports whether the client is
// still connected.
func (r *Runner) sleep(ctx context.Context) (connected bool) {
	s := r.session
	select {
	case <-s.woken:
	case <-s.service.running.Done():
	case <-s.users.replaced:
	case <-ctx.Done():
		return false
	}

	if !s.Refresh() {
		s.client.Abort()
		return false
	}
	return true
}
