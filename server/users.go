package server

import (
	"errors"
	"os"
	"sync/atomic"

	"github.com/semserver/semserver/internal/reread"
	"github.com/semserver/semserver/server/acl"
)

// Users are who may log in, and what they may do. One Users serves one Server.
type Users struct {
	path    string
	file    *reread.Files // nil: there is none
	current atomic.Pointer[acl.Users]
}

// OpenUsers reads users from a file in the syntax of Redis's ACLs (see package acl). The server reads it again when it
// changes, once somebody calls [Server.WatchUsers], and by ACL LOAD.
func OpenUsers(path string) (*Users, error) {
	u, rights := &Users{path: path}, newTable().rights
	var err error
	u.file, err = reread.Open([]string{path}, func(contents [][]byte) error {
		users, err := acl.Parse(path, string(contents[0]), rights)
		if err != nil {
			return err
		}
		u.current.Store(users)
		return nil
	})
	return u, err
}

// OpenPassword has the user default alone, who may do everything by the password that read finds in a file. It is read
// again as users are, unless it is a pipe, which has it only once.
func OpenPassword(path string, read func(path string) (string, error)) (*Users, error) {
	u, rights := &Users{path: path}, newTable().rights
	put := func([][]byte) error {
		password, err := read(path)
		if err != nil {
			return err
		}
		u.current.Store(acl.One(password, rights))
		return nil
	}
	about, err := os.Stat(path)
	if err == nil && !about.Mode().IsRegular() {
		return u, put(nil)
	}
	u.file, err = reread.Open([]string{path}, put)
	return u, err
}

// Open reports whether anybody is let in without a password, as the user default.
func (u *Users) Open() bool { return u.current.Load().Default.Open() }

// WatchUsers takes up changes of the file that [Config.Users] come from, until the server stops. Without a file it
// returns at once.
func (s *Server) WatchUsers() {
	if s.users.file != nil {
		reread.Watch(s.stop, s.lookAtUsers)
	}
}

func (s *Server) lookAtUsers() {
	changed, err := s.users.file.Look()
	if err != nil {
		s.cfg.Logger.Error("users not reloaded: the former ones stay in force", "error", err)
	}
	if changed {
		s.usersChanged(nil)
	}
}

// errNoUsersFile answers ACL LOAD where there is no file.
var errNoUsersFile = errors.New("there is no file of users to load: start the server with --acl-file")

// loadUsers reads the file now, for a client.
func (s *Server) loadUsers(loader *conn) error {
	if s.users.file == nil {
		return errNoUsersFile
	}
	if err := s.users.file.Load(); err != nil {
		return err
	}
	s.usersChanged(loader)
	return nil
}

// usersChanged closes the connections of those who could not come in any more as they did, and has the others leave the
// lines in which they may not stand any more. What they may do now they learn before their next command (conn.recognise).
// Who has loaded the file is answered first.
func (s *Server) usersChanged(loader *conn) {
	users, closed := s.users.current.Load(), 0
	for _, c := range s.clients() {
		if l := c.identity().login; c != loader && (s.shields(c) || l.in && l.user(users) == nil) {
			c.loggedOut.Store(true)
			c.cut()
			closed++
		}
		c.judgeAgain(users)
	}
	s.cfg.Logger.Info("users reloaded", "file", s.users.path, "users", len(users.All), "connections_closed", closed)
}
