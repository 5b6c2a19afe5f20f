package server

import (
	"context"
	"slices"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// Session runs SEM commands for a client that speaks another protocol. The commands are authorized, parsed,
// counted and logged like those of a Redis client, but their replies are not encoded. A Session needs no cleanup,
// and is not safe for concurrent use.
type Session struct {
	// c holds the session's user and waits. Unlike a Redis connection, it is not registered with the server, and has
	// no goroutine of its own.
	c *conn

	waitingDisabled bool // set by DisableWaiting
}

// Credentials are the arguments of AUTH.
type Credentials struct{ User, Password string }

// Login authenticates a client. Without credentials, it logs in as the default user.
//
// The session never reads from or writes to client. It checks that the client is still connected before it
// returns a grant, and closes the connection if the login becomes invalid during a wait.
func (s *Server) Login(client *socket.Conn, credentials *Credentials) (*Session, error) {
	c := s.newConn(client)
	c.isSession = true

	err := c.logIn(credentials)
	if err == nil {
		return &Session{c: c}, nil
	}

	// Many clients first try without credentials, so do not count that failure in the metrics.
	if credentials == nil {
		return nil, err
	}
	return nil, s.metrics.countError(err)
}

// logIn makes the checks of a new connection and of its AUTH in one step. credentials may be nil.
func (c *conn) logIn(credentials *Credentials) error {
	if c.violatesProtectedMode(c.users) {
		return errProtected
	}
	if credentials != nil {
		return c.authenticate(credentials.User, credentials.Password)
	}
	if !c.loggedIn() {
		return errNoAuth
	}
	return nil
}

// HasUser reports whether a user with this name exists.
func (s *Server) HasUser(name string) bool { return s.users.current.Load().Find(name) != nil }

// User returns the client's user. The pointer changes when the users are reloaded.
func (s *Session) User() *acl.User { return s.c.user }

// Permissions returns the SEM commands and privileged options that the user may use on key. If key is empty, it
// ignores the user's key patterns.
func (s *Session) Permissions(key string) []string { return s.c.server.commands.Allowed(s.c.user, key) }

// Authorize returns nil if a command is valid and the user may run it. It neither runs nor counts the command.
func (s *Session) Authorize(words ...string) error {
	if err := s.c.prepare(new(command.Call), command.Words(words...)); err != nil {
		return s.c.server.metrics.countError(err)
	}
	return nil
}

// Nodes runs SEM.NODE LIST.
func (s *Session) Nodes() ([]wire.Node, error) {
	server := s.c.server

	// Prepare the command only to authorize and count it. Its handler would encode the result for a Redis client.
	if err := s.prepare(new(command.Call), []string{"SEM.NODE", "LIST"}); err != nil {
		return nil, server.metrics.countError(err)
	}

	nodes, err := server.listNodes()
	if err != nil {
		return nil, server.metrics.countError(err)
	}
	return nodes, nil
}

// Do passes commands to the backend as one batch, and returns their replies. The rules of semaphore.Backend.Do
// apply, except that Do waits for a queued SEM.ACQUIRE. If a command is invalid or denied, none is executed, and
// every reply has its error.
//
// Cancel ctx when the client disconnects. That ends a wait, and revokes a grant that has not been returned.
func (s *Session) Do(ctx context.Context, commands ...[]string) []semaphore.Reply {
	server := s.c.server
	failAll := func(err error) []semaphore.Reply {
		reply := semaphore.Reply{Err: server.metrics.countError(err)}
		return slices.Repeat([]semaphore.Reply{reply}, len(commands))
	}

	// Make Shutdown wait for this call, because the backend may be closed once Shutdown has returned.
	if !server.addTask() {
		return failAll(semaphore.ErrShutdown)
	}
	defer server.wg.Done()

	calls := make([]command.Call, len(commands))
	for i, words := range commands {
		if err := s.prepareRequest(&calls[i], words); err != nil {
			return failAll(err)
		}
	}

	replies := s.c.callBackend(calls, s.c.doPipeline)
	for i := range replies {
		replies[i] = s.finish(ctx, &calls[i], replies[i])
	}
	return replies
}

// DisableWaiting makes Do treat every valid WAIT of SEM.ACQUIRE as 0.
func (s *Session) DisableWaiting() { s.waitingDisabled = true }

// RevokeGrants revokes the grants that Do has returned, if they are revocable. Call it if they could not be sent to
// the client.
func (s *Session) RevokeGrants() { s.c.revokeUnsent(0) }

// prepareRequest is like prepare, but rejects the commands that Do cannot pass to the backend.
func (s *Session) prepareRequest(call *command.Call, words []string) error {
	if err := s.prepare(call, words); err != nil {
		return err
	}
	if call.Request == nil {
		return errorf("'%s' is only available on the Redis port", call.Spec.FullName())
	}
	if call.Async() {
		return errorf("ASYNC is only available on the Redis port")
	}

	if !call.MayWait {
		return nil
	}

	// A client that has disconnected may already have retried, and this request would push the retry out of the
	// queue. See dropStaleRequests.
	if s.c.disconnected() {
		return errorf("the client has closed the connection")
	}

	if s.waitingDisabled {
		call.DisableWait(nil)
		return nil
	}
	s.c.limitWait(call)
	return nil
}

// prepare looks up, authorizes, parses and counts a command.
func (s *Session) prepare(call *command.Call, words []string) error {
	err := s.c.prepare(call, command.Words(words...))
	if call.Spec != nil {
		s.c.server.calls[call.Spec.Index()].Inc()
	}
	return err
}

// sleep blocks until a wait ends, the users are reloaded, the server shuts down or ctx ends. It reports whether the
// client is still connected.
func (s *Session) sleep(ctx context.Context) (connected bool) {
	c := s.c
	select {
	case <-c.woken:
	case <-c.server.running.Done():
	case <-c.users.replaced:
	case <-ctx.Done():
		return false
	}

	if !c.refreshUser() {
		c.socket.Abort()
		return false
	}
	return true
}

// finish turns the backend's reply into the client's. If the request was queued, it blocks until the wait has ended.
func (s *Session) finish(ctx context.Context, call *command.Call, reply semaphore.Reply) semaphore.Reply {
	c := s.c
	if waiting, queued := reply.Value.(*semaphore.Waiting); queued {
		w := c.startWait(call, waiting)
		reply = c.awaitReply(w, nil, func() bool { return s.sleep(ctx) })
	} else {
		c.server.metrics.countImmediate(call.Request, reply)
	}
	if reply.Err != nil {
		return semaphore.Reply{Err: c.server.metrics.countError(backendError(reply.Err))}
	}

	switch value := reply.Value.(type) {
	case *semaphore.KeyPage:
		reply.Value = &semaphore.KeyPage{Next: value.Next, Keys: c.visibleKeys(value, call.Match)}

	case *semaphore.HolderPage:
		reply.Value = matchingHolders(value, call.Match)

	case *semaphore.WaiterPage:
		reply.Value = matchingWaiters(value, call.Match)

	case *semaphore.Grant:
		if !value.Revocable() {
			break
		}
		unsent := newUnsentGrant(call, value)
		if ctx.Err() == nil && !c.disconnected() {
			c.unsent = append(c.unsent, unsent)
			break
		}
		if err := c.revokeAndConfirm(unsent)[0]; err != nil {
			return semaphore.Reply{Err: c.server.metrics.countError(err)}
		}
		reply.Value = nil
	}
	return reply
}
