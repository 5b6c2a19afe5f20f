package server

import (
	"maps"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/semaphore"
)

// evictAfter is the age at which a full server may evict a connection that has not yet run an authenticated command.
// Without eviction, an attacker could lock everyone out by opening connections and sending nothing.
const evictAfter = time.Second

// userConnsFactor lets one of several users have nine tenths of the connections that the others have left, so that an
// operator can still log in. See [limit.Share].
const userConnsFactor = 9

// register adds a connection to the server, or returns the reason for rejecting it.
func (s *Server) register(c *conn) error {
	c.id = s.lastConnID.Add(1)

	// For a TLS connection, handshake makes this check.
	if err := c.session.CheckPeer(); err != nil && !c.socket.UsesTLS() {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shuttingDown() {
		return semaphore.ErrShutdown
	}

	c.slot = s.slots.Add(c.socket.IP(), c.socket.Abort)
	if c.slot == nil {
		return errMaxClients
	}

	s.wg.Add(1)
	s.conns[c.id] = c
	s.metrics.open.Add(1)
	return nil
}

func (s *Server) unregister(c *conn) {
	c.slot.Remove()

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
	s.metrics.open.Add(-1)
	s.wg.Done()
}

// pin counts the connection as one of a user's, and protects it from eviction. If the user has its share, it returns an
// error, and the connection closes after sending it.
func (c *conn) pin(user string) error {
	var share limit.Share
	if c.session.HasRivals() {
		share.User = userConnsFactor
	}

	if !c.slot.Pin(user, share) {
		c.server.metrics.rejected.Add(1)
		c.closing = true
		return errMaxUserClients
	}
	c.pinned = true
	return nil
}

// allConns returns the open connections in no particular order. It holds the server's lock while it copies all of
// them, so do not use it in commands that clients send often.
func (s *Server) allConns() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.conns))
}

// connByID returns the connection with the given ID, or nil.
func (s *Server) connByID(id uint64) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns[id]
}

// addTask registers work that Shutdown must wait for. The caller ends it with s.wg.Done. If the server is already
// shutting down, addTask registers nothing and returns false.
func (s *Server) addTask() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shuttingDown() {
		return false
	}
	s.wg.Add(1)
	return true
}
