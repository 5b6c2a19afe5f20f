package session

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/filewatch"
)

// Users is a reloadable set of users. It must not be shared between services.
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

// FixedUsers returns users that cannot be reloaded.
func FixedUsers(passwords acl.Passwords) *Users {
	u := &Users{}
	u.store(acl.FromPasswords(passwords), false)
	return u
}

// OpenUsers loads an ACL file, whose rules can name the given commands; see package acl.
func OpenUsers(path string, commands *command.Table) (*Users, error) {
	u := &Users{path: path}
	permissions := commands.Permissions()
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

// PasswordFiles are the paths of the files with the [acl.Passwords]. Default or Fallback is required.
type PasswordFiles struct {
	Default, Old, Metrics string

	// Fallback is the default user's password itself. It applies only if Default is empty.
	Fallback string
}

// OpenPasswords calls read to load each password file. An error names the file by its flag. The files are reloaded like
// an ACL file, unless one of them is a pipe, which can be read only once.
func OpenPasswords(files PasswordFiles, read func(path string) (string, error)) (*Users, error) {
	u := &Users{path: cmp.Or(files.Default, files.Old, files.Metrics)}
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
	if len(paths) == 0 {
		return u, nil
	}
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
	p.Default = f.Fallback
	if f.Default != "" {
		p.Default, err = read(f.Default)
		if err != nil {
			return acl.Passwords{}, fmt.Errorf("--password-file: %w", err)
		}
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

// Has reports whether a user with this name exists.
func (u *Users) Has(name string) bool { return u.current.Load().Find(name) != nil }

// Len returns the number of users.
func (u *Users) Len() int { return u.current.Load().Len() }

// File returns the path of the file from which the users are reloaded, or "" if they cannot be.
func (u *Users) File() string {
	if u.file == nil {
		return ""
	}
	return u.path
}

// Reload reads the users again. After an error, the previous ones stay.
func (u *Users) Reload() error {
	if u.file == nil {
		return errors.New("the server has no --acl-file or reloadable --password-file")
	}
	return u.file.Reload()
}

// Poll reloads the users if their file has changed; see [filewatch.Watcher.Poll]. It requires a File.
func (u *Users) Poll() (changed bool, err error) { return u.file.Poll() }
