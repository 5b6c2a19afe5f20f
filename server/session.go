package server

import (
	"context"
	"crypto/tls"
	"net"
	"slices"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/semaphore"
)

// Session runs SEM commands for a client that speaks another protocol. The commands are authorized, parsed,
// counted and logged like those of a Redis client, but their replies are not encoded. A Session needs no cleanup,
// and is not safe for concurrent use.
type Session struct{ c *conn }

// Credentials are the arguments of AUTH.
type Credentials struct{ User, Password string }

// Login authenticates a client. Without credentials, it logs in as the default user.
//
// The session never reads from or writes to client. It checks that the client is still connected before it
// returns a grant, and closes the connection if the login becomes invalid during a wait.
func (s *Server) Login(client net.Conn, credentials *Credentials) (*Session, error) {
	c := s.newConn(client, nil)
	if secure, ok := client.(*tls.Conn); ok {
		c.hasClientCert = len(secure.ConnectionState().VerifiedChains) > 0
	}
	var err error
	switch {
	case c.violatesProtectedMode(c.users):
		err = errProtected
	case credentials != nil:
		err = c.authenticate(credentials.User, credentials.Password)
	case c.in.unauthenticated:
		err = errNoAuth
	}
	if err == nil {
		return &Session{c}, nil
	}
	if credentials != nil { // many clients first try without credentials, which is not a failure
		err = s.metrics.countError(err)
	}
	return nil, err
}

// HasUser reports whether a user with this name exists.
func (s *Server) HasUser(name string) bool { return s.users.current.Load().Find(name) != nil }

// User returns the client's user. The pointer changes when the users are reloaded.
func (s *Session) User() *acl.User { return s.c.user }

// Permissions returns the SEM commands and privileged options that the user may use on key. If key is empty, it
// ignores the user's key patterns.
func (s *Session) Permissions(key string) (names []string) {
	user, commands := s.c.user, s.c.server.commands
	for _, cmd := range runnable(commands.inGroup("semaphore")) {
		if allowed := key == "" && user.CanRun(cmd.fullName) || authorize(user, cmd, [][]byte{[]byte(key)}) == nil; !allowed {
			continue
		}
		names = append(names, cmd.fullName)
		if p := cmd.privileged; p != nil && commands.byName[p.permission] == nil && user.CanRun(p.permission) {
			names = append(names, p.permission)
		}
	}
	return names
}

// Nodes runs SEM.NODE LIST.
func (s *Session) Nodes() (members []Member, err error) {
	if err = s.prepare(new(call), []string{"SEM.NODE", "LIST"}); err == nil {
		members, err = s.c.server.listNodes()
	}
	if err != nil {
		return nil, s.c.server.metrics.countError(err)
	}
	return members, nil
}

// Do passes commands to the backend as one batch, and returns their replies. The rules of semaphore.Backend.Do
// apply, except that Do waits for a queued SEM.ACQUIRE. If a command is invalid or denied, none is executed, and
// every reply has its error.
//
// Cancel ctx when the client disconnects. That ends a wait, and revokes a grant that has not been returned.
func (s *Session) Do(ctx context.Context, commands ...[]string) []semaphore.Reply {
	c := s.c
	fail := func(err error) []semaphore.Reply {
		return slices.Repeat([]semaphore.Reply{{Err: c.server.metrics.countError(err)}}, len(commands))
	}
	if !c.server.addTask() {
		return fail(semaphore.ErrShutdown)
	}
	defer c.server.wg.Done()
	calls := make([]call, len(commands))
	for i, words := range commands {
		switch err := s.prepare(&calls[i], words); {
		case err != nil:
			return fail(err)
		case calls[i].request == nil:
			return fail(errorf("'%s' is only available on the Redis port", calls[i].cmd.fullName))
		case calls[i].async():
			return fail(errorf("ASYNC is only available on the Redis port"))
		case calls[i].mayWait && c.disconnected(): // see dropStaleRequests
			return fail(errorf("the client has closed the connection"))
		}
	}
	replies := c.callBackend(calls)
	for i := range replies {
		replies[i] = s.finish(ctx, &calls[i], replies[i])
	}
	return replies
}

// RevokeGrants revokes the new grants that Do has returned. Call it if they could not be sent to the client.
func (s *Session) RevokeGrants() { s.c.revokeUnsent(0) }

func (s *Session) prepare(call *call, words []string) error {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	err := s.c.prepare(call, args)
	if call.cmd != nil {
		call.cmd.calls.Inc()
	}
	return err
}

// sleep blocks until something happens that concerns a wait, and reports whether the client is still connected.
func (s *Session) sleep(ctx context.Context) (connected bool) {
	c := s.c
	select {
	case <-c.waker.woken:
	case <-c.server.shutdown:
	case <-c.users.replaced:
	case <-ctx.Done():
		return false
	}
	if !c.refreshUser() {
		c.abort()
		return false
	}
	return true
}

// finish turns the backend's reply into the client's.
func (s *Session) finish(ctx context.Context, call *call, reply semaphore.Reply) semaphore.Reply {
	c := s.c
	if waiting, ok := reply.Value.(*semaphore.Waiting); ok {
		enableKeepAlive(c.raw)
		reply = c.awaitReply(c.startWait(call, waiting), nil, func() bool { return s.sleep(ctx) })
	} else {
		c.server.metrics.countImmediate(call.request, reply)
	}
	if reply.Err != nil {
		return semaphore.Reply{Err: c.server.metrics.countError(backendError(reply.Err))}
	}
	switch v := reply.Value.(type) {
	case *semaphore.KeyPage:
		reply.Value = &semaphore.KeyPage{Next: v.Next, Keys: c.visibleKeys(v, call.match)}
	case *semaphore.Grant:
		r := call.request.(semaphore.Acquire)
		c.unsent = append(c.unsent, unsentGrant{key: r.Key, grant: v, keepPosition: !r.GeneratedHolder})
		if !v.Replayed && (ctx.Err() != nil || c.disconnected()) {
			s.RevokeGrants()
			reply.Value = nil
		}
	}
	return reply
}
