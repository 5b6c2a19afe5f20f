package server

import (
	"maps"
	"net"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// evictAfter is the age at which a pending connection can be evicted from a full server. Without eviction, an
// attacker could lock everyone out by opening connections and sending nothing.
const evictAfter = time.Second

// register adds a connection to the server, or returns the reason for rejecting it.
func (s *Server) register(c *conn) error {
	c.id = s.lastConnID.Add(1)
	if c.peek == nil && c.violatesProtectedMode(c.users) { // TLS connections are checked after the handshake
		return errProtected
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shuttingDown() {
		return semaphore.ErrShutdown
	}

	perIP := s.cfg.MaxClientsPerAddress
	if perIP > 0 && c.remoteIP != "" && s.connsPerIP[c.remoteIP] >= perIP {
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
	s.connsPerIP[c.remoteIP]++
	c.pending = s.pending.PushBack(c)
	s.metrics.connections.Inc()
	return nil
}

func (s *Server) unregister(c *conn) {
	s.markEstablished(c) // removes it from the pending connections

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
	s.connsPerIP[c.remoteIP]--
	if s.connsPerIP[c.remoteIP] == 0 {
		delete(s.connsPerIP, c.remoteIP)
	}
	s.metrics.connections.Dec()
	s.wg.Done()
}

// markEstablished removes c from the pending connections. Only c's goroutine may call it.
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
	oldest.abort()
	s.metrics.rejected.Inc()
	return true
}

// allConns returns the open connections in no particular order. It copies them with the lock held, so frequent
// commands must not call it.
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

// addTask makes Shutdown wait for a call of s.wg.Done. It returns false if the server is already shutting down.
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
