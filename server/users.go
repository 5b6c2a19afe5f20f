package server

import (
	"errors"
	"fmt"
	"os"
	"slices"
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
	shared   bool          // the ACL file enables more than one user, so each gets only a share of the limits
	replaced chan struct{} // closed when there is a newer version
}

// OpenUsers loads an ACL file; see package acl. [Server.WatchUsers] and ACL LOAD reload it.
func OpenUsers(path string) (*Users, error) {
	u := &Users{path: path}
	permissions := newCommandTable().Permissions()
	load := func(contents [][]byte) error {
		users, err := acl.Parse(path, string(contents[0]), permissions)
		if err != nil {
			return err
		}
		u.store(users, users.Enabled() > 1)
		return nil
	}

	var err error
	u.file, err = filewatch.Open([]string{path}, load)
	return u, err
}

// PasswordFiles are the paths of the files with the [acl.Passwords]. Only Default is required.
type PasswordFiles struct{ Default, Old, Metrics string }

// OpenPasswords calls read to load each password file. An error names the file by its flag. The files are reloaded like
// an ACL file, unless one of them is a pipe, which can be read only once.
func OpenPasswords(files PasswordFiles, read func(path string) (string, error)) (*Users, error) {
	u := &Users{path: files.Default}
	load := func([][]byte) error {
		passwords, err := files.read(read)
		if err != nil {
			return err
		}
		u.store(acl.FromPasswords(passwords), false) // a scraper is no reason to limit the clients
		return nil
	}

	if err := load(nil); err != nil {
		return nil, err
	}

	paths := slices.DeleteFunc([]string{files.Default, files.Old, files.Metrics}, func(path string) bool { return path == "" })
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil && !info.Mode().IsRegular() {
			return u, nil
		}
	}

	var err error
	u.file, err = filewatch.Open(paths, load)
	return u, err
}

// read returns the passwords in the files. Its errors name the file by its flag.
func (f PasswordFiles) read(read func(path string) (string, error)) (p acl.Passwords, err error) {
	p.Default, err = read(f.Default)
	if err != nil {
		return acl.Passwords{}, fmt.Errorf("--password-file: %w", err)
	}
	if f.Old != "" {
		p.Old, err = read(f.Old)
		if err != nil {
			return acl.Passwords{}, fmt.Errorf("--old-password-file: %w", err)
		}
	}
	if f.Metrics != "" {
		p.Metrics, err = read(f.Metrics)
		if err != nil {
			return acl.Passwords{}, fmt.Errorf("--metrics-password-file: %w", err)
		}
	}
	return p, nil
}

// AllowsAnonymous reports whether clients can connect without a password.
func (u *Users) AllowsAnonymous() bool { return u.current.Load().Default.AllowsAnonymous() }

func (u *Users) store(users *acl.Users, shared bool) {
	old := u.current.Swap(&userSet{Users: users, shared: shared, replaced: make(chan struct{})})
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
		filewatch.Run(s.running.Done(), s.pollUsers)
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
			c.socket.Abort()
			closed++
		}
		c.wake()
	}
	s.cfg.Logger.Info("users reloaded", "file", s.users.path, "users", users.Len(), "connections_closed", closed)
}
