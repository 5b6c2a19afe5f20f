package server

import (
	"time"

	"github.com/semserver/semserver/internal/acl"
)

// failedLoginDelay is how long the reply to a wrong password takes. Without it, one connection could try hundreds of
// thousands of passwords per second.
const failedLoginDelay = 100 * time.Millisecond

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
		c.delayFailedLogin()
		return errWrongPass
	}

	// The HTTP server limits the connections of sessions.
	if !c.isSession {
		if err := c.pin(name); err != nil {
			return err
		}
	}

	c.user = user
	c.updateInfo(func(i *clientInfo) {
		i.login = login{user: name, authenticated: true, password: &hash}
	})
	return nil
}

// logOut switches to the default user. The client is authenticated only if that user needs no password.
func (c *conn) logOut(users *userSet) {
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

	if !c.loggedIn() {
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
	return c.server.cfg.Protected && !c.socket.IsLocal() && !c.socket.HasClientCert() && users.Default.AllowsAnonymous()
}

// delayFailedLogin sleeps, or closes the connection if its client has gone. A pipeline of guesses could otherwise keep
// that connection alive for a minute.
func (c *conn) delayFailedLogin() {
	// A session always sleeps. It does not own the connection, and net/http answers a whole pipeline after a half-close.
	if !c.isSession && c.socket.PeerClosed() {
		c.closing = true
		return
	}

	select {
	case <-time.After(failedLoginDelay):
	case <-c.server.running.Done():
	}
}

func (c *conn) logFailedLogin(name string) {
	if c.users.Find(name) == nil {
		name = "(unknown)" // the client may have sent its password as the name
	}

	c.server.warnings.Warn("authentication failed", "client", c.remoteAddr, "user", name)
}
