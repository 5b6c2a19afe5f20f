package server

import (
	"sync"
	"time"

	"github.com/semserver/semserver/internal/acl"
)

// login records how a client authenticated, so that it can be checked again when the users are reloaded.
type login struct {
	user          string
	authenticated bool
	password      *acl.PasswordHash // nil if the client has sent none
}

// authenticate logs the client in. If it fails, the client keeps its current user.
func (c *conn) authenticate(name, password string) error {
	hash := acl.Hash(password)
	user := c.users.Authenticate(name, hash)
	if user == nil {
		c.logFailedLogin(name)
		return errWrongPass
	}

	c.user = user
	c.updateInfo(func(i *clientInfo) {
		i.login = login{user: name, authenticated: true, password: &hash}
	})
	c.server.markEstablished(c)
	return nil
}

// logOut switches to the default user. The client is authenticated only if that user needs no password.
func (c *conn) logOut(users *userSet) {
	// The time to authenticate starts only when the client loses its login. Otherwise an unauthenticated client
	// could stay connected forever by repeating RESET.
	if !c.in.unauthenticated {
		c.timeouts.loggedOutAt = time.Now()
	}

	c.users = users
	c.user = users.Default
	c.updateInfo(func(i *clientInfo) {
		i.login = login{user: c.user.Name, authenticated: c.user.AllowsAnonymous()}
	})
}

// refreshUser picks up reloaded users, and applies their permissions to the open waits. It returns false if the
// client must be disconnected.
func (c *conn) refreshUser() bool {
	users := c.server.users.current.Load()
	if users == c.users {
		return true
	}
	if !c.acceptedBy(users) {
		return false
	}

	if c.in.unauthenticated {
		c.logOut(users) // the default user may no longer need a password
		return true
	}

	c.users = users
	c.user = users.Find(c.user.Name)
	c.cancelForbiddenWaits()
	return true
}

// acceptedBy reports whether the client's connection and login would still be accepted under the given version of
// the users. Any goroutine may call it.
func (c *conn) acceptedBy(users *userSet) bool {
	if c.violatesProtectedMode(users) {
		return false
	}

	login := c.info.Load().login
	if !login.authenticated {
		return true // it has no rights to lose
	}
	if login.password == nil {
		return users.Default.AllowsAnonymous()
	}
	return users.Authenticate(login.user, *login.password) != nil
}

// violatesProtectedMode reports whether the client is remote and would need neither a password nor a certificate.
func (c *conn) violatesProtectedMode(users *userSet) bool {
	return c.server.cfg.Protected && c.remoteIP != "" && !c.hasClientCert && users.Default.AllowsAnonymous()
}

func (c *conn) logFailedLogin(name string) {
	if c.users.Find(name) == nil {
		name = "(unknown)" // the client may have sent its password as the name
	}

	suppressed, ok := c.server.loginLog.allow()
	if ok {
		c.server.cfg.Logger.Warn("authentication failed", "client", c.remoteAddr, "user", name, "suppressed", suppressed)
	}
}

const logInterval = 10 * time.Second

// logLimiter allows one log line per logInterval. It is safe for concurrent use.
type logLimiter struct {
	mu         sync.Mutex
	last       time.Time
	suppressed int
}

// allow reports whether to log now, and how many lines were suppressed since the last one.
func (l *logLimiter) allow() (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) < logInterval {
		l.suppressed++
		return 0, false
	}

	suppressed = l.suppressed
	l.suppressed = 0
	l.last = time.Now()
	return suppressed, true
}
