package session

import (
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

// WrongPasswordDelay is how long the reply to a wrong password takes. Without it, one connection could try hundreds of
// thousands of passwords per second.
const WrongPasswordDelay = 100 * time.Millisecond

var (
	// ErrNoAuth is the error for a client that must log in first. Like errWrongPass, it has Redis's wording, on which
	// client libraries match.
	ErrNoAuth    = semaphore.Errorf("NOAUTH", "Authentication required.")
	errWrongPass = semaphore.Errorf("WRONGPASS", "invalid username-password pair or user is disabled.")

	errProtected = semaphore.Errorf("DENIED", "semserver is running in protected mode: without a password, it only accepts "+
		"local clients. Start it with --password-file or --acl-file, or with --protected-mode no on a trusted network.")
)

// Credentials are the arguments of AUTH.
type Credentials struct{ User, Password string }

// Login records how a client has authenticated, so that it can be checked again when the users are reloaded.
type Login struct {
	user     string
	valid    bool              // the client has sent a valid password, or needs none
	password *acl.PasswordHash // nil if the client has sent none
}

// Authenticate checks a password, but does not change the session. Pass the result to Become. After an error, call
// DelayRetry before the client gets it.
func (s *Session) Authenticate(credentials Credentials) (Login, error) {
	name := credentials.User
	hash := acl.Hash(credentials.Password)
	if s.users.Authenticate(name, hash) != nil {
		return Login{user: name, valid: true, password: &hash}, nil
	}

	if s.users.Find(name) == nil {
		name = "(unknown)" // the client may have sent its password as the name
	}
	s.service.warnings.Warn("authentication failed", "client", s.peer.Address, "user", name)
	return Login{}, errWrongPass
}

// DelayRetry sleeps for WrongPasswordDelay, or until the service stops. It reports whether the service has stopped.
func (s *Session) DelayRetry() (stopped bool) {
	return !wakeup.Sleep(s.service.running, WrongPasswordDelay, nil)
}

// Become switches to the user of a login that Authenticate has just returned.
func (s *Session) Become(login Login) {
	s.user = s.users.Find(login.user)
	s.setIdentity(login, s.identity.Load().name)
}

// Reset drops the client's name, and switches to the default user.
func (s *Session) Reset() {
	s.user = s.users.Default
	s.setIdentity(Login{user: s.user.Name, valid: s.user.AllowsAnonymous()}, "")
}

// LoggedIn reports whether the client has sent a valid password, or needs none.
func (s *Session) LoggedIn() bool { return s.identity.Load().login.valid }

// User returns the client's user, which is the default user before the login. The pointer changes when the users are
// reloaded.
func (s *Session) User() *acl.User { return s.user }

// DefaultUser returns the user of a client that names none.
func (s *Session) DefaultUser() *acl.User { return s.users.Default }

// HasRivals reports whether the ACL file enables several users. None of them may then use up a limit that all share.
func (s *Session) HasRivals() bool { return s.users.shared }

// CheckPeer returns an error if protected mode rejects the client.
func (s *Session) CheckPeer() error { return s.checkPeer(s.users) }

func (s *Session) checkPeer(users *userSet) error {
	if s.service.cfg.Protected && !s.peer.Trusted && users.Default.AllowsAnonymous() {
		return errProtected
	}
	return nil
}

// Refresh picks up reloaded users, and applies their permissions to the open waits. It returns false if the client must
// be disconnected. Without a reload it costs one atomic load, so call it before each command and after each sleep.
func (s *Session) Refresh() (stillValid bool) {
	users := s.service.cfg.Users.current.Load()
	if users == s.users {
		return true
	}
	if !s.acceptedBy(users) {
		return false
	}
	s.users = users

	if !s.LoggedIn() {
		s.Reset() // the default user may no longer need a password
		return true
	}

	s.user = users.Find(s.user.Name)
	for _, w := range s.waits.newestFirst() {
		s.cancelIfForbidden(w)
	}
	return true
}

// Valid reports whether the latest users accept the client. Unlike Refresh, it changes nothing, and any goroutine may call it.
func (s *Session) Valid() bool { return s.acceptedBy(s.service.cfg.Users.current.Load()) }

func (s *Session) acceptedBy(users *userSet) bool {
	if s.checkPeer(users) != nil {
		return false
	}

	login := s.identity.Load().login
	if !login.valid {
		return true // it has no rights to lose
	}
	if login.password == nil {
		return users.Default.AllowsAnonymous()
	}
	return users.Authenticate(login.user, *login.password) != nil
}
