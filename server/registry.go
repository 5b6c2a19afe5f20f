package server

import (
	"maps"
	"net"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// evictAfter is the age at which a full server may evict a connection that has not yet run an authenticated command.
// Without eviction, an attacker could lock everyone out by opening connections and sending nothing.
const evictAfter = time.Second

// register adds a connection to the server, or returns the reason for rejecting it.
func (s *Server) register(c *conn) error {
	c.id = s.lastConnID.Add(1)

	// For a TLS connection, handshake makes this check.
	if !c.socket.UsesTLS() && c.violatesProtectedMode(c.users) {
		return errProtected
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shuttingDown() {
		return semaphore.ErrShutdown
	}

	perIP := s.cfg.MaxClientsPerAddress
	if perIP > 0 && !c.socket.IsLocal() && s.connsPerIP[c.socket.IP()] >= perIP {
		return errMaxClients
	}
	if len(s.conns) >= s.cfg.MaxClients {
		evicted := s.evictOldestLocked()
		if !evicted {
			return errMaxClients
		}
	}

	s.wg.Add(1)
	s.conns[c.id] = c
	s.connsPerIP[c.socket.IP()]++
	c.pending = s.pending.PushBack(c)
	s.metrics.connections.Inc()
	return nil
}

func (s *Server) unregister(c *conn) {
	s.markEstablished(c) // removes it from the pending connections
	c.leaveUsage()

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
	s.connsPerIP[c.socket.IP()]--
	if s.connsPerIP[c.socket.IP()] == 0 {
		delete(s.connsPerIP, c.socket.IP())
	}
	s.metrics.connections.Dec()
	s.wg.Done()
}

// markEstablished removes c from the pending connections, so that it can no longer be evicted. Only c's goroutine
// may call it.
func (s *Server) markEstablished(c *conn) {
	if c.pending == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending.Remove(c.pending) // does nothing if c was evicted
	c.pending = nil
}

// evictOldestLocked closes the oldest pending connection. It returns false if none is old enough.
func (s *Server) evictOldestLocked() bool {
	front := s.pending.Front()
	if front == nil {
		return false
	}
	oldest := front.Value.(*conn)
	if time.Since(oldest.created) < evictAfter {
		return false
	}

	// Its goroutine notices the closed socket and unregisters it.
	s.pending.Remove(front)
	oldest.socket.Abort()
	s.metrics.rejected.Inc()
	return true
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

// addListener registers l for Shutdown. It returns false if the server is already shutting down.
func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shuttingDown() {
		return false
	}
	s.wg.Add(1)
	s.listeners[l] = struct{}{}
	return true
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.listeners, l)
	s.wg.Done()
}
