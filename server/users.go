package server

import (
	"errors"
	"os"
	"sync/atomic"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/filewatch"
)

// Users is a reloadable set of users. It must not be shared between servers.
type Users struct {
	path    string
	file    *filewatch.Watcher // nil if the users cannot be reloaded
	current atomic.Pointer[userSet]
}

// userSet is one version of the users.
type userSet struct {
	*acl.Users
	shared   bool          // more than one user can log in, so each gets only a share of the limits
	replaced chan struct{} // closed when there is a newer version
}

// OpenUsers loads an ACL file; see package acl. [Server.WatchUsers] and ACL LOAD reload it.
func OpenUsers(path string) (*Users, error) {
	u := &Users{path: path}
	permissions := newCommandTable().permissions()
	load := func(contents [][]byte) error {
		users, err := acl.Parse(path, string(contents[0]), permissions)
		if err != nil {
			return err
		}
		u.store(users)
		return nil
	}

	var err error
	u.file, err = filewatch.Open([]string{path}, load)
	return u, err
}

// OpenPassword calls read to load a password file. The result has only the default user, with all permissions.
// A regular file is reloaded like an ACL file. A pipe is read once.
func OpenPassword(path string, read func(path string) (string, error)) (*Users, error) {
	u := &Users{path: path}
	load := func([][]byte) error {
		password, err := read(path)
		if err != nil {
			return err
		}
		u.store(acl.DefaultOnly(password))
		return nil
	}

	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return u, load(nil)
	}
	u.file, err = filewatch.Open([]string{path}, load)
	return u, err
}

// AllowsAnonymous reports whether clients can connect without a password.
func (u *Users) AllowsAnonymous() bool { return u.current.Load().Default.AllowsAnonymous() }

func (u *Users) store(users *acl.Users) {
	old := u.current.Swap(&userSet{Users: users, shared: users.Enabled() > 1, replaced: make(chan struct{})})
	if old != nil {
		close(old.replaced)
	}
}

func (u *Users) reload() error {
	if u.file == nil {
		return errors.New("the server has no --acl-file or reloadable --password-file")
	}
	return u.file.Reload()
}

// WatchUsers reloads [Config.Users] whenever their file changes. It blocks until Shutdown, or returns
// immediately if there is no file.
func (s *Server) WatchUsers() {
	if s.users.file != nil {
		filewatch.Run(s.shutdown, s.pollUsers)
	}
}

// ReloadUsers reloads [Config.Users] now, and logs the result. It does nothing if there is no file.
func (s *Server) ReloadUsers() {
	if s.users.file != nil {
		err := s.users.file.Reload()
		s.finishReload(err == nil, err)
	}
}

func (s *Server) pollUsers() { s.finishReload(s.users.file.Poll()) }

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
	users := s.users.current.Load()
	closed := 0
	for _, c := range s.allConns() {
		if c != caller && !c.acceptedBy(users) {
			c.abort()
			closed++
		}
		c.waker.wake()
	}
	s.cfg.Logger.Info("users reloaded", "file", s.users.path, "users", users.Len(), "connections_closed", closed)
}
