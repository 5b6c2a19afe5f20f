package server

import (
	"time"

	"github.com/semserver/semserver/internal/filewatch"
	"github.com/semserver/semserver/internal/session"
)

// freeCommands is how many commands a client may send at full speed before it logs in. Each further command, even a
// successful one, is delayed by session.WrongPasswordDelay. Otherwise a few hundred connections without a password
// could keep every CPU busy, and delay renewals until the leases expire.
const freeCommands = 10

// OpenUsers loads an ACL file for [session.Config.Users]. [Server.WatchUsers] and ACL LOAD reload it.
func OpenUsers(path string) (*session.Users, error) {
	return session.OpenUsers(path, newCommandTable())
}

// nextCommand is like [stream.Stream.Next], but delays each command of a client that has used up its freeCommands. If
// the connection must close after the delay, nextCommand sets c.closing and returns nil.
func (c *conn) nextCommand(loggedIn bool) ([][]byte, error) {
	if loggedIn {
		c.commandsBeforeLogin = 0
		return c.stream.Next(true)
	}

	mustWait := c.commandsBeforeLogin >= freeCommands
	if mustWait {
		c.flush() // must come first, because a flush can invalidate the arguments that Next returns
	}
	args, err := c.stream.Next(false)
	if args == nil {
		return nil, err
	}
	c.commandsBeforeLogin++
	if !mustWait {
		return args, nil
	}

	// Check the login deadline here: a delayed pipeline can postpone the next read for minutes.
	c.delayReply()
	deadline := c.stream.Deadline()
	if !deadline.IsZero() && time.Now().After(deadline) {
		c.closing = true
	}
	if c.closing {
		return nil, nil
	}
	return args, nil
}

// delayReply waits for session.WrongPasswordDelay. If the client has gone or the server is stopping, it sets c.closing
// instead. Otherwise the connection would stay open until every pipelined command had been delayed in turn.
func (c *conn) delayReply() {
	if c.socket.PeerClosed() {
		c.closing = true
		return
	}
	stopped := c.session.DelayRetry()
	if stopped {
		c.closing = true
	}
}

// authenticate logs the client in. If it fails, the client keeps its current user.
func (c *conn) authenticate(credentials session.Credentials) error {
	login, err := c.session.Authenticate(credentials)
	if err != nil {
		hasWaited := c.commandsBeforeLogin > freeCommands // nextCommand has already delayed this command
		if !hasWaited {
			c.flush()
			c.delayReply()
		}
		return err
	}

	if err := c.pin(credentials.User); err != nil {
		return err
	}
	c.session.Become(login)
	return nil
}

// WatchUsers reloads the users whenever their file changes. It blocks until Shutdown, or returns
// immediately if there is no file.
func (s *Server) WatchUsers() {
	if s.users.File() != "" {
		filewatch.Run(s.running.Done(), s.pollUsers)
	}
}

// ReloadUsers reloads the users now, and logs the result. It does nothing if there is no file.
func (s *Server) ReloadUsers() {
	if s.users.File() != "" {
		err := s.users.Reload()
		s.finishReload(err == nil, err)
	}
}

func (s *Server) pollUsers() { s.finishReload(s.users.Poll()) }

func (s *Server) finishReload(changed bool, err error) {
	if err != nil {
		s.cfg.Logger.Error("users not reloaded; keeping the previous ones", "error", err)
	}
	if changed {
		s.usersReloaded(nil)
	}
}

// usersReloaded closes the connections whose login is no longer valid, and wakes all connections so that they apply
// the new permissions. caller is the connection that sent ACL LOAD, or nil. It stays open, because it still has to
// receive its reply.
func (s *Server) usersReloaded(caller *conn) {
	closed := 0
	for _, c := range s.allConns() {
		if c != caller && !c.session.Valid() {
			c.socket.Abort()
			closed++
		}
		c.stream.Wake()
	}
	s.cfg.Logger.Info("users reloaded", "file", s.users.File(), "users", s.users.Len(), "connections_closed", closed)
}
