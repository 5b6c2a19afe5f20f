package server

import (
	"github.com/semserver/semserver/internal/filewatch"
	"github.com/semserver/semserver/internal/session"
)

// OpenUsers loads an ACL file for [session.Config.Users]. [Server.WatchUsers] and ACL LOAD reload it.
func OpenUsers(path string) (*session.Users, error) {
	return session.OpenUsers(path, newCommandTable())
}

// authenticate logs the client in. If it fails, the client keeps its current user.
func (c *conn) authenticate(credentials session.Credentials) error {
	login, err := c.session.Authenticate(credentials)
	if err != nil {
		// A pipeline of guesses must not keep the connection alive for a minute after its client has gone.
		if c.socket.PeerClosed() {
			c.closing = true
			return err
		}
		c.flush()
		c.session.DelayRetry()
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
